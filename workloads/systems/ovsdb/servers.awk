# Prints the newest list of servers in the output of `ovsdb-tool show-log`.
# The file is only appended to: an entry replaces all earlier records with its index or a higher one.
$1 == "index:" {
    current = $2 + 0
    while (count > 0 && index_of[count] >= current) count--
}
$1 == "prev_servers:" || $1 == "servers:" {
    count++
    index_of[count] = current
    servers[count] = $0
}
END { print servers[count] }
