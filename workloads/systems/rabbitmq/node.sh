#!/bin/sh
# node.sh ADDRESS ACTION ...: runs or asks the broker at that address.
set -eu
address=$1 action=$2
shift 2
run=${0%/*/*}/run
cookie=$(cat "$run/cookie")
export RABBITMQ_NODENAME="rabbit@$address" RABBITMQ_USE_LONGNAME=true HOME="$run" LC_ALL=C.UTF-8
# Few threads and no busy waiting, because the nodes share their processors.
# A silent peer is down after 8 s, not 60 s, and a try to connect ends after 2 s, not 7 s.
flags="-setcookie $cookie +S 1:1 +SDio 4 +sbwt none +sbwtdcpu none +sbwtdio none -start_epmd false -kernel net_ticktime 8 -kernel net_setuptime 2"

# Unlike rabbitmqctl, erl_call starts no virtual machine.
evaluate() {
  answer=$(echo "$1." | erl_call -address "$address:25672" -c "$cookie" -R -timeout 5 -e)
  echo "$answer"
  [ "${answer#'{ok,'}" != "$answer" ]
}

case $action in
server)
  # RABBITMQ_ALLOW_INPUT makes the product's script become the virtual machine, which faults must hit.
  export RABBITMQ_MNESIA_BASE="$1" RABBITMQ_LOG_BASE="$run" RABBITMQ_CONFIG_FILE="$run/rabbitmq.conf" RABBITMQ_ALLOW_INPUT=1 \
    RABBITMQ_ENABLED_PLUGINS_FILE="$run/plugins" ERL_CRASH_DUMP_SECONDS=0 \
    RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS="$flags -noinput"
  setpriv --pdeathsig KILL epmd &
  exec /usr/lib/rabbitmq/bin/rabbitmq-server
  ;;
try)
  # A tool that finds no epmd starts one, which would outlive it.
  if epmd -names >/dev/null && PATH=/usr/lib/rabbitmq/bin:$PATH RABBITMQ_CTL_ERL_ARGS=$flags "$@"; then echo succeeded; else sleep 1; fi
  ;;
eval) evaluate "$1" ;;
members)
  evaluate "true = rabbit:is_running(), {ok, #{cluster := All}, _} = ra:member_overview({'$1', node()}),
    lists:flatten([io_lib:format(\"~s ~s \", [Node, maps:get(membership, maps:get(voter_status, Peer, #{}), voter)]) || {_, Node} := Peer <- All])"
  ;;
record) evaluate 'true = rabbit:is_running(), {ok, Queue} = rabbit_amqqueue:lookup(<<"harness">>, <<"/">>), maps:get(nodes, amqqueue:get_type_state(Queue))' ;;
leader) evaluate "ra_leaderboard:lookup_leader('$1')" | sed -n 's/^{ok,.*@\([0-9.]*\).*/\1/p' ;;
esac
