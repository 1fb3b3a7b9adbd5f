# The commands that `systole lab chaos --on HOST,...` runs on a machine. This script is piped to
# `sh`, and the first argument selects the command. A lasting fault heals itself after the given
# number of milliseconds, even if the machine is no longer reachable.
set -u
dir=${SYSTOLE_DIR:-/var/lib/systole}
tools=$dir/tools
PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin
table=systole_chaos

fail() {
    echo "$1" >&2
    exit 1
}

status() {
    "$tools/crm" cluster status --json
}

# Prints the daemon's PID.
pid() {
    status | sed -n 's/^ *"pid": *\([0-9][0-9]*\).*/\1/p' | head -n 1
}

seconds() {
    echo "$(($1 / 1000)).$(printf %03d $(($1 % 1000)))"
}

# later MS COMMAND...: runs the command after that delay, even if this shell has exited.
later() {
    for_s=$(seconds "$1")
    shift
    setsid sh -c 'sleep "$1"; shift; exec "$@"' sh "$for_s" "$@" \
        >/dev/null 2>&1 </dev/null &
}

# cut_ports MS PORT,... [HOOK...]: drops packets to and from these ports at the nftables hooks.
cut_ports() {
    ms=$1
    ports=$2
    shift 2
    nft delete table inet "$table" 2>/dev/null
    {
        echo "table inet $table {"
        for hook; do
            echo "chain $hook {"
            echo "type filter hook $hook priority -300; policy accept;"
            echo "meta l4proto { tcp, udp } th dport { $ports } drop"
            echo "meta l4proto { tcp, udp } th sport { $ports } drop"
            echo "}"
        done
        echo "}"
    } | nft -f - || fail "nft failed to add the rules: this requires the nftables package and root"
    later "$ms" nft delete table inet "$table"
}

what=$1
shift
case $what in
look) # PROGRAM...: preflight check for root, a running daemon and these programs
    [ "$(id -u)" = 0 ] || fail "not running as root: log in as root, or add sudo to --reach"
    [ -x "$tools/crm" ] || fail "$tools/crm not found: set up a node, or set SYSTOLE_DIR to its directory"
    [ -n "$(pid)" ] || fail "the daemon is not responding: run systemctl start systole"
    for program; do
        command -v "$program" >/dev/null || fail "$program not found: install it, or use --only to select faults that do not need it"
    done
    ;;
status) status ;;
kill-daemon)
    pid=$(pid)
    [ -n "$pid" ] || fail "the daemon is not responding"
    kill -KILL "$pid"
    ;;
pause) # MS
    pid=$(pid)
    [ -n "$pid" ] || fail "the daemon is not responding"
    later "$1" kill -CONT "$pid"
    kill -STOP "$pid"
    ;;
cut) cut_ports "$1" "$2" input output ;; # MS PORTS
deaf) cut_ports "$1" "$2" input ;;       # MS PORTS
shape) # MS PEER QDISC...: installs a tc qdisc on the interface that leads to the peer
    ms=$1
    device=$(ip route get "$2" | sed -n 's/.* dev \([^ ]*\).*/\1/p')
    shift 2
    [ -n "$device" ] && [ "$device" != lo ] || fail "no network interface has a route to the other hosts"
    tc qdisc replace dev "$device" root "$@" || fail "tc failed to add the qdisc: this requires the kernel module sch_$1"
    later "$ms" tc qdisc del dev "$device" root
    ;;
disk-full) # MS
    later "$1" rm -f "$dir/filler"
    # A large disk may not fill up in time. The timeout stops the writes when the fault ends.
    timeout "$(seconds "$1")" cat /dev/zero >"$dir/filler" 2>/dev/null
    true
    ;;
power-off) # Resets the machine without syncing. It must boot and start its daemon by itself.
    echo 1 >/proc/sys/kernel/sysrq
    (sleep 0.2; echo b >/proc/sysrq-trigger) >/dev/null 2>&1 </dev/null &
    ;;
fail-resource) "$tools/crm_resource" --force-stop -r "$1" ;;
active) # RESOURCE: prints the exit code of the agent's monitor action on this machine
    "$tools/crm_resource" --force-check -r "$1" >/dev/null 2>&1
    echo "$?"
    ;;
crm) "$tools/crm" "$@" ;;
mon) "$tools/crm_mon" -1 --output-as=xml ;;
settled) "$tools/crm_resource" --wait --timeout=20 ;;
cib) "$tools/cibadmin" --query --local ;;
count) # Increments the counter in the CIB through this node.
    "$tools/cibadmin" --modify --score -o crm_config -X '<cluster_property_set id="systole-chaos"><nvpair id="systole-chaos-count" name="chaos-count" value="value++"/></cluster_property_set>'
    ;;
begin)
    "$tools/cibadmin" --modify --allow-create -o crm_config -X '<cluster_property_set id="systole-chaos"><nvpair id="systole-chaos-count" name="chaos-count" value="0"/></cluster_property_set>'
    ;;
end) "$tools/cibadmin" --delete -o crm_config -X '<cluster_property_set id="systole-chaos"/>' ;;
sample) # Memory, files and threads of the daemon
    pid=$(pid)
    [ -n "$pid" ] || fail "the daemon is not responding"
    ls "/proc/$pid/fd" | wc -l
    cat "/proc/$pid/status"
    ;;
*) fail "unknown command $what" ;;
esac
