//! How a simulated fence device behaves.

/// The behaviour of the fence device.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::simulation) enum FenceDeviceBehavior {
    #[default]
    Works,
    Fails,
    /// The node is fenced, but the device times out.
    DoneUnknown,
    /// The node is not fenced, and the device times out.
    NotDoneUnknown,
}

/// What a device does to its target.
#[derive(Debug, Clone, Copy)]
pub(in crate::simulation) enum DeviceAction {
    Fence,
    Unfence,
}
