using KvStore.Cli.Import;
using KvStore.Rdb;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Cli.Restore;

/// <summary>
/// Writes batches of keys to a cluster that its clients go on using. Each key appears whole or not at all, so a run
/// can be repeated after an interruption. Thread-safe.
/// </summary>
/// <param name="replaces">Whether to overwrite the keys that exist.</param>
internal sealed class KeyRestorer(bool replaces, bool isDryRun)
{
    private const string ExistsError = "BUSYKEY";
    private const string RemovedError = "the value was deleted while it was being written. Run the command again";
    private const string StagingPrefix = "kvstore:restoring:";

    private static readonly byte[] StagingTtlSeconds = "86400"u8.ToArray();

    private readonly ConcurrentQueue<ReportItem> _failed = [];
    private long _restoredCount;
    private long _keptCount;

    /// <summary>The keys that were written, or would be.</summary>
    public long RestoredCount => Interlocked.Read(ref _restoredCount);

    /// <summary>The keys that exist, and were left as they are.</summary>
    public long KeptCount => Interlocked.Read(ref _keptCount);

    /// <summary>The keys that the cluster has rejected.</summary>
    public IReadOnlyList<ReportItem> Failed => ReportItem.Sort(_failed);

    /// <exception cref="IOException">The cluster is full, or has not accepted writes for a minute.</exception>
    public void Restore(TargetConnection connection, List<RdbKey> batch)
    {
        // This only saves work. The write itself checks again.
        var keys = replaces ? batch : FindMissing(connection, batch);
        Interlocked.Add(ref _keptCount, batch.Count - keys.Count);
        if (isDryRun)
        {
            Interlocked.Add(ref _restoredCount, keys.Count);
        }
        else
        {
            Write(connection, keys);
        }
    }

    /// <summary>Writes keys that another client may create at any moment.</summary>
    public void Write(TargetConnection connection, List<RdbKey> keys)
    {
        var small = keys.FindAll(key => key.Payload is not null);
        var failureCount = connection.FailureCount;
        var errors = KeyWriter.Write(connection, small, replaces);

        // A batch that was sent again finds its own keys, besides those that other clients have created.
        var wasResent = connection.FailureCount > failureCount;
        var ownNames = FindRestored(connection, [.. small.Where((_, i) => wasResent && Exists(errors[i]))]);
        foreach (var (key, error) in small.Zip(errors))
        {
            Record(key, ownNames.Contains(key.Name) ? null : error);
        }

        foreach (var key in keys.Where(key => key.Payload is null))
        {
            Record(key, WriteLarge(connection, key));
        }
    }

    private static bool Exists(string? error) => error?.StartsWith(ExistsError, StringComparison.Ordinal) == true;

    private static List<RdbKey> FindMissing(TargetConnection connection, List<RdbKey> keys)
    {
        var replies = connection.Send(keys.ConvertAll(key => RespClient.Command("EXISTS", key.Name)));
        return [.. keys.Where((_, i) => replies[i] is not { Kind: ReplyKind.Integer, Number: 1 })];
    }

    // Returns the names of the keys that have the backup's value and expiry time in the cluster. The set compares
    // them by reference.
    private static HashSet<ReadOnlyMemory<byte>> FindRestored(TargetConnection connection, List<RdbKey> keys)
    {
        var names = keys.Select(key => key.Name).ToHashSet();
        if (keys.Count > 0)
        {
            var parsed = keys.ConvertAll(
                key => key.Payload is { } payload ? RdbKey.FromPayload(key.Name, payload, key.ExpiresAtMs) : key);
            names.ExceptWith(KeyComparison.FindDifferent(connection, parsed).Select(key => key.Name));

            // The comparison accepts anything for a key that has expired, but what exists then is another client's.
            var nowMs = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();
            var expired = keys.Where(key => KeyComparison.IsExpired(key.ExpiresAtMs, nowMs));
            names.ExceptWith(expired.Select(key => key.Name));
        }

        return names;
    }

    private static string? Stage(TargetConnection connection, byte[] staging, RdbValue value)
    {
        var commands = RebuildCommands.Create(staging, value).ToList();
        commands.Insert(2, RespClient.Command("EXPIRE", staging, StagingTtlSeconds)); // After DEL and the first write.
        commands.Add(RespClient.Command("TTL", staging));
        var replies = connection.Send(commands);
        if (replies.Where(reply => reply.Kind == ReplyKind.Error).ToList() is [var error, ..])
        {
            return error.ToText();
        }

        // If a flush has removed the key, the later writes have created it again: incomplete, and without a TTL.
        return replies[^1].Number < 0 ? RemovedError : null;
    }

    // A shard renames a key only within its slot.
    private static byte[] CreateStagingName(int slot)
    {
        var prefix = $"{StagingPrefix}{Guid.NewGuid():N}";
        return Enumerable.Range(0, int.MaxValue)
            .Select(number => Encoding.UTF8.GetBytes($"{prefix}{number}"))
            .First(name => HashSlot.Of(name) == slot);
    }

    // The value takes many writes, so it is built under a name of its own, which expires if this run is killed.
    private string? WriteLarge(TargetConnection connection, RdbKey key)
    {
        var staging = CreateStagingName(HashSlot.Of(key.Name.Span));
        try
        {
            return Stage(connection, staging, key.Value!) ?? Publish(connection, staging, key);
        }
        finally
        {
            // A full cluster accepts this too.
            connection.SendBestEffort(RespClient.Command("DEL", staging));
        }
    }

    private string? Publish(TargetConnection connection, byte[] staging, RdbKey key)
    {
        var failureCount = connection.FailureCount;
        var result = connection.Send(
            RespClient.Command("MULTI"),
            key.ExpiresAtMs == 0
                ? RespClient.Command("PERSIST", staging)
                : RespClient.Command("PEXPIREAT", staging, RdbReader.FormatInteger(key.ExpiresAtMs)),
            RespClient.Command(replaces ? "RENAME" : "RENAMENX", staging, key.Name),
            RespClient.Command("DEL", staging),
            RespClient.Command("EXISTS", key.Name),
            RespClient.Command("EXEC"))[^1];

        // There is also nothing to rename if the TTL has just run out, or if the transaction was sent again.
        var wasResent = connection.FailureCount > failureCount;
        return result.Items switch
        {
            null => result.ToText(),
            [_, { Kind: ReplyKind.Integer, Number: 0 }, ..] => ExistsError,
            [{ Number: 0 }, { Kind: ReplyKind.Error }, _, var exists] when exists.Number == 0 || !wasResent =>
                RemovedError,
            [_, { Kind: ReplyKind.Error }, _, { Number: 1 }] when !replaces =>
                FindRestored(connection, [key]).Count > 0 ? null : ExistsError,
            _ => null,
        };
    }

    private void Record(RdbKey key, string? error)
    {
        if (error is null)
        {
            Interlocked.Increment(ref _restoredCount);
        }
        else if (Exists(error))
        {
            Interlocked.Increment(ref _keptCount);
        }
        else
        {
            _failed.Enqueue(ReportItem.ForKey(key, error));
        }
    }
}
