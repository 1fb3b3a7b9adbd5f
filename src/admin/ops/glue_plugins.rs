//! Replacements for the cluster-glue fencing plugins used by SUSE clusters
//! (`stonith:external/sbd`). The plugins are not supported; most have an equivalent fence agent.

/// Plugin name prefixes and their replacements. The first matching prefix applies.
const REPLACEMENTS: &[(&str, &str)] = &[
    (
        "external/sbd",
        "stonith:fence_sbd params devices=/dev/disk/by-id/...",
    ),
    (
        "external/ipmi",
        "stonith:fence_ipmilan params ip=... username=... password=... lanplus=1 \
         pcmk_host_list=NODE (formerly ipaddr, userid and passwd)",
    ),
    (
        "external/ec2",
        "stonith:fence_aws params region=... pcmk_host_map=\"NODE:INSTANCE;...\"",
    ),
    (
        "external/aws",
        "stonith:fence_aws params region=... pcmk_host_map=\"NODE:INSTANCE;...\"",
    ),
    (
        "external/gce",
        "stonith:fence_gce params project=... zone=...",
    ),
    (
        "external/azure",
        "stonith:fence_azure_arm params resourceGroup=... subscriptionId=...",
    ),
    (
        "external/libvirt",
        "stonith:fence_virsh params ip=HOST username=... identity_file=... pcmk_host_map=\"NODE:DOMAIN;...\"",
    ),
    (
        "external/vcenter",
        "stonith:fence_vmware_rest params ip=... username=... password=... ssl=1",
    ),
    (
        "external/vmware",
        "stonith:fence_vmware_rest params ip=... username=... password=... ssl=1",
    ),
    (
        "external/xen0",
        "stonith:fence_virsh params ip=HOST username=... identity_file=...",
    ),
    (
        "external/riloe",
        "stonith:fence_ilo params ip=... username=... password=...",
    ),
    (
        "external/drac5",
        "stonith:fence_drac5 params ip=... username=... password=...",
    ),
    (
        "external/dracmc",
        "stonith:fence_drac params ip=... username=... password=...",
    ),
    (
        "external/hmchttp",
        "stonith:fence_lpar params ip=... username=... password=... managed=...",
    ),
    (
        "external/ibmrsa",
        "stonith:fence_rsa params ip=... username=... password=...",
    ),
    (
        "external/rackpdu",
        "stonith:fence_apc_snmp params ip=... pcmk_host_map=\"NODE:OUTLET;...\"",
    ),
    (
        "external/kdumpcheck",
        "stonith:fence_kdump, as the first level of a fencing_topology",
    ),
    (
        "ibmhmc",
        "stonith:fence_lpar params ip=... username=... password=... managed=...",
    ),
    (
        "ipmilan",
        "stonith:fence_ipmilan params ip=... username=... password=... lanplus=1",
    ),
    (
        "apcmaster",
        "stonith:fence_apc params ip=... username=... password=...",
    ),
    (
        "drac3",
        "stonith:fence_drac params ip=... username=... password=...",
    ),
    (
        "bladehpi",
        "stonith:fence_bladecenter params ip=... username=... password=...",
    ),
    ("wti_", "stonith:fence_wti params ip=... password=..."),
    (
        "meatware",
        "no device: after powering a node off, confirm it with stonith_admin --confirm NODE",
    ),
];

/// Returns the replacement for a device of this type, or `None` if it is not a plugin.
pub fn replacement_for(kind: &str) -> Option<&'static str> {
    if kind.starts_with("fence_") {
        return None;
    }
    let entry = REPLACEMENTS
        .iter()
        .find(|(prefix, _)| kind.starts_with(prefix));
    Some(entry.map_or(
        "a fence agent for the same hardware: crm ra list stonith",
        |(_, replacement)| replacement,
    ))
}
