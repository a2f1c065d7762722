namespace KvStore.Storage;

/// <summary>Where and when a node's log ends.</summary>
/// <param name="Position">The last entry. Its term can be 0 if it is applied.</param>
/// <param name="WriteIndex">An index after which the log has no write.</param>
/// <param name="WriteTimeMs">The cluster time of the last write; 0 if the node no longer knows it.</param>
public readonly record struct LogEnd(LogPosition Position, long WriteIndex, long WriteTimeMs);
