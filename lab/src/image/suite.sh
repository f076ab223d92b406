# shellcheck shell=sh
# The script of a suite for debootstrap, which sources it: SUITE_SCRIPT, with a shorter index of packages.
#
# debootstrap reads the whole index twice for each level of dependencies, which would be two thirds of a build's
# processor time. So once it has verified the index, the packages that it cannot choose are dropped.

# shellcheck source=/dev/null
. "$SUITE_SCRIPT"

download_whole_indices=$DOWNLOAD_INDICES
DOWNLOAD_INDICES=download_short_indices

download_short_indices() {
  "$download_whole_indices" "$@"
  # The scripts add packages by name, so each of their words counts as one.
  words=$(cat "$SUITE_SCRIPT" "$DEBOOTSTRAP_DIR/scripts/debian-common" | tr -cs 'a-z0-9.+-' ' ')
  for index in "$TARGET"/var/lib/apt/lists/*_Packages; do
    [ -f "$index" ] || continue
    keep_needed "$WANTED_PACKAGES $words" "$index" >"$index.short" && mv "$index.short" "$index"
  done
}

# Prints the entries of the base system and of these names, with all alternatives and providers of their dependencies.
keep_needed() {
  awk -v names="$1" '
    function field(name) {
      return match($0, "\n" name ": [^\n]*") ? substr($0, RSTART + length(name) + 3, RLENGTH - length(name) - 3) : ""
    }
    function names_in(text, into) {
      gsub(/\([^)]*\)|:[a-z0-9]+|[,|]/, " ", text)
      return split(text, into, " ")
    }
    BEGIN { RS = ""; FS = "\n"; ORS = "\n\n" }
    { package = substr($1, length("Package: ") + 1) }
    NR == FNR {
      needs[package] = needs[package] " " field("Depends") " " field("Pre-Depends")
      for (n = names_in(field("Provides"), provided); n > 0; n--) needs[provided[n]] = needs[provided[n]] " " package
      if (/\n(Priority: required|Essential: yes)/) names = names " " package
      next
    }
    FNR == 1 {
      for (left = names_in(names, queue); left > 0;) {
        name = queue[left--]
        if (name in kept) continue
        kept[name] = 1
        for (n = names_in(needs[name], found); n > 0; n--) queue[++left] = found[n]
      }
    }
    package in kept' "$2" "$2"
}
