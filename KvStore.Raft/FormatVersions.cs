namespace KvStore.Raft;

/// <summary>
/// The format of what nodes keep and tell one another has a number. A release that writes something which the one
/// before cannot read has the next. It writes that only where the cluster's format allows it, which follows when the
/// last node is replaced (Rule 16).
/// </summary>
/// <remarks>
/// 0: version 1.0. 1: users, ends of fields, functions, what producers call the entries of streams; HyperLogLogs as
/// Redis stores them; entries whose many rows are one block; snapshots that have rows as they are stored.
/// </remarks>
public static class FormatVersions
{
    /// <summary>What this version reads, with all before it.</summary>
    public const int Latest = 1;
}
