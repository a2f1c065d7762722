namespace KvStore.SystemTests.Namespaces;

/// <summary>
/// What becomes of packets between two nodes that a <see cref="PrivateNetwork"/> has cut off from each other.
/// </summary>
public enum PartitionMode
{
    /// <summary>They vanish, and nobody says so.</summary>
    Dropped,

    /// <summary>Their sender hears at once that the connection is broken, or refused.</summary>
    Refused,
}
