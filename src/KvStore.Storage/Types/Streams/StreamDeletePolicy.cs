namespace KvStore.Storage;

/// <summary>How deleting a stream entry treats references to it in consumer groups.</summary>
public enum StreamDeletePolicy
{
    /// <summary><c>KEEPREF</c>: deletes the entry and leaves it in the pending entries lists.</summary>
    KeepReferences,

    /// <summary><c>DELREF</c>: deletes the entry and removes it from all pending entries lists.</summary>
    DeleteReferences,

    /// <summary><c>ACKED</c>: deletes the entry only if every group has read and acknowledged it.</summary>
    AcknowledgedOnly,
}
