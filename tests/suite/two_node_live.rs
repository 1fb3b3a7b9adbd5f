//! Enabling two-node mode, against real daemons on loopback.

use crate::backup::rejected;
use crate::fencing_live::HOOK;
use crate::loopback::Cluster;

#[test]
fn write_succeeds_right_after_two_node_mode_is_enabled() {
    let cluster = Cluster::start();
    cluster.say(3, "stop");
    cluster.say(1, "crm cluster remove n3");
    rejected(&cluster, 1, "crm cluster two-node on", "fenc");
    let hook = cluster.script("hook", HOOK);
    let device = format!("power stonith:fence_hook hook={hook} pcmk_host_list=n1,n2");
    cluster.say(1, &format!("crm configure primitive {device}"));
    cluster.say(1, "crm cluster two-node on");
    cluster.say(1, "crm configure property batch-limit=1");
}
