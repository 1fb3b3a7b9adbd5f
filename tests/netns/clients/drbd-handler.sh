#!/bin/bash
# Runs one of DRBD's handlers as drbdadm would for the resource r0, without the kernel module.
#
#   drbd-handler.sh HANDLER PEER PEER_DISK_STATE
# shellcheck disable=SC2317 # the handler calls the exported functions
export DRBD_RESOURCE=r0 DRBD_MINOR=0 DRBD_PEER="$2" PEER_DISK="$3" PATH=/sbin:/usr/sbin:/bin:/usr/bin

# The DRBD 8.4 handler reads /proc/drbd with sed.
echo " 0: cs:WFConnection ro:Primary/Unknown ds:UpToDate/$PEER_DISK C r-----" > /run/proc-drbd
sed() { command sed "${@/#\/proc\/drbd//run/proc-drbd}"; }

drbdsetup() {
    echo "exists resource name:r0 role:Primary suspended:no"
    echo "exists connection name:r0 peer-node-id:1 conn-name:$DRBD_PEER connection:Connecting role:Unknown"
    echo "exists device name:r0 volume:0 minor:0 disk:UpToDate client:no quorum:yes"
    echo "exists peer-device name:r0 peer-node-id:1 conn-name:$DRBD_PEER volume:0 peer-disk:$PEER_DISK peer-client:no"
    echo "exists -"
}
export -f sed drbdsetup

# The handler for DRBD 9 sources this file from the agent's directory, which the lab hides.
mkdir -p /run/handlers
cp -a /usr/lib/drbd/crm-*fence-peer* /run/systole-lab/machine/ocf-others/linbit/drbd.shellfuncs.sh /run/handlers

# With -x, the handler logs to standard error instead of syslog.
exec bash -x "/run/handlers/$1" --timeout 20 --lock-dir /run/drbd-lock
