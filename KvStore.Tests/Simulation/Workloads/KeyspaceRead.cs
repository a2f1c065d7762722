using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>What one command has read of a whole database, for the oracle to check.</summary>
/// <param name="Keys">The keys that a scan has listed, with what reading each has returned.</param>
/// <param name="Count">The number of keys, as <c>DBSIZE</c> has returned it.</param>
/// <param name="Position">The latest position that the command has observed.</param>
internal sealed record KeyspaceRead(
    int Database, long ReadAtMs, List<KeyspaceRead.Key> Keys, long Count, LogPosition Position)
{
    /// <param name="Name">The <see cref="KeyName"/>.</param>
    public sealed record Key(string Name, ReadResult Row, ElementRead? Elements);
}
