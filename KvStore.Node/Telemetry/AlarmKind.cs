namespace KvStore.Node.Telemetry;

/// <summary>The conditions for which a node raises an alarm. docs/reference/telemetry.md#alarms lists them.</summary>
internal enum AlarmKind
{
    /// <summary>The quota is exceeded, so writes that grow the data are refused.</summary>
    Quota,

    /// <summary>The node cannot write to its disk for lack of space.</summary>
    DiskFull,

    /// <summary>The node's store is damaged.</summary>
    Corruption,

    /// <summary>Nodes have different states at the same log index.</summary>
    Divergence,

    /// <summary>The node cannot write to the backup target.</summary>
    Backup,
}
