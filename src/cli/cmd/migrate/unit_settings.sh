#!/bin/sh
# Gives systole.service what the administrator has added to Pacemaker's and Corosync's units.

# Agents inherit these variables. Systole's own lines come last, and take precedence.
first='# Copied from Pacemaker by systole migrate'
last='# End of the variables from Pacemaker'
for dir in /etc/default /etc/sysconfig; do
    [ -f $dir/pacemaker ] || continue
    variables=$(sed -E '/^\s*PCMK_node_start_state=/b; /^\s*(#|$|PCMK_|VALGRIND_OPTS=)/d' $dir/pacemaker)
    own=$(sed "/^$first/,/^$last/d" $dir/systole 2>/dev/null || true)
    [ -n "$variables" ] || grep -qs "^$first" $dir/systole || continue
    (umask 077; printf '%s\n' "$first" "$variables" "$last" "$own" > $dir/systole.new)
    sync $dir/systole.new
    mv $dir/systole.new $dir/systole
done

units=/etc/systemd/system
settings() { # UNIT KEYS
    for file in "$units/$1.service.d"/*.conf; do
        # An empty value would reset Systole's own.
        [ ! -f "$file" ] || sed -E ':a; /\\$/{N; s/\\\n/ /; ba}' "$file" |
            sed -E 's/\b(pacemaker|corosync(-qdevice)?|sbd)\.service//g' | grep -E "^\s*($2)\s*=\s*\S" || true
    done
}
keys='Requires|Wants|BindsTo|After|Before|RequiresMountsFor'
unit=$(settings corosync "$keys"; settings pacemaker "$keys")
service=$(settings pacemaker 'Environment|EnvironmentFile|Limit[A-Z]+|UMask')
copy=$units/systole.service.d/from-pacemaker.conf
rm -f $copy
if [ -n "$unit$service" ]; then
    mkdir -p ${copy%/*}
    printf '%s\n' "$first" '[Unit]' "$unit" '[Service]' "$service" > $copy
fi
systemctl daemon-reload

# Alerts may use Pacemaker's sample agents in place. The package that replaces Pacemaker's restores them.
[ ! -d /usr/share/pacemaker/alerts ] || cp -aT /usr/share/pacemaker/alerts /var/lib/pacemaker/alerts.saved
