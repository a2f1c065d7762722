using KvStore.Resp;
using KvStore.Resp.Rdb;
using KvStore.Storage;

namespace KvStore.Cli.Import;

/// <summary>What a target has not of a source.</summary>
/// <param name="Missing">Keys that it does not take, and why.</param>
/// <param name="Changing">How many keys have changed whenever they were looked at.</param>
internal sealed record VerificationResult(IReadOnlyCollection<(string Key, string Why)> Missing, int Changing);

/// <summary>Brings keys to a target, and looks whether it has them.</summary>
/// <param name="progress">Told how many keys are done.</param>
internal sealed class KeyCopier(Uri target, Action<int> progress)
{
    private const int Connections = 3; // A leader decides no more large writes at once.
    // Sent at once. With more, the leader spends half its time on collecting garbage.
    private const int KeysMax = 1_500;
    private const int BytesMax = 1 << 20;
    private const int AloneMax = 50; // If one of so many is refused, they go one by one.
    private const int LooksMax = 10;
    private const string OtherVersion = "ERR DUMP payload version";
    private const long LateMs = 1_000; // By so much may two ends differ, where a server says only how long a key has.

    /// <summary>
    /// Puts keys into the target, in place of what it has there. What it does not take, <see cref="Compare"/> finds.
    /// </summary>
    public void Put(IEnumerable<RdbKey> keys) => ForAll(keys, static (target, page) => Put(target, page));

    /// <summary>Looks whether the target has the same under each key, and puts it there if not.</summary>
    /// <param name="lookAgain">
    /// Reads keys anew, in their order, once the target knows of their changes; null for one that is gone.
    /// </param>
    public VerificationResult Compare(
        IEnumerable<RdbKey> keys, Func<IReadOnlyList<RdbKey>, IReadOnlyList<RdbKey?>> lookAgain)
    {
        var missing = new ConcurrentQueue<(string Key, string Why)>();
        var changing = 0;
        ForAll(keys, (target, page) =>
        {
            var different = FindDifferent(target, page);
            for (var looks = 0; different.Count > 0 && looks < LooksMax; looks++)
            {
                different =
                    [.. different.DistinctBy(key => UnsafeByteOperations.UnsafeWrap(key.Name), KeyComparer.Instance)];
                var before =
                    different.ToDictionary(key => UnsafeByteOperations.UnsafeWrap(key.Name), KeyComparer.Instance);
                different = FindDifferent(target, [.. lookAgain(different).OfType<RdbKey>()]);

                // What changes just now is not touched: the change may be on its way. And what is put there is looked
                // at once more.
                var settled =
                    different.Where(key => IsSame(key, before[UnsafeByteOperations.UnsafeWrap(key.Name)])).ToList();
                foreach (var (key, fault) in settled.Zip(Put(target, settled)).Where(put => put.Second is not null))
                {
                    missing.Enqueue((Encoding.UTF8.GetString(key.Name.Span), fault!));
                    different.Remove(key);
                }
            }

            Interlocked.Add(ref changing, different.Count);
        });
        return new VerificationResult(missing, changing);
    }

    // Says of each what is wrong with it; null for nothing.
    private static List<string?> Put(TargetConnection target, IReadOnlyList<RdbKey> keys)
    {
        var commands = new List<ReadOnlyMemory<byte>[]>();
        var ends = new List<int>();
        foreach (var key in keys)
        {
            commands.AddRange(RebuildCommands.IsTooLong(key) ? [] : CommandsFor(key));
            ends.Add(commands.Count);
        }

        if (commands.Count == 0)
        {
            return [.. keys.Select(_ => RebuildCommands.Refusal)];
        }

        // Together they are one write, which costs a cluster far less. If it refuses one of them, it does all, and the
        // others go without it.
        var together = target.Send(commands.Count + 2, client =>
        {
            client.Add("MULTI"u8.ToArray());
            commands.ForEach(command => client.Add(command));
            client.Add("EXEC"u8.ToArray());
        });
        if (together[^1].Items is null && keys.Count > AloneMax)
        {
            return [.. keys.Chunk((keys.Count + 1) / 2).SelectMany(half => Put(target, half))];
        }

        var replies = together[^1].Items
            ?? target.Send(commands.Count, client => commands.ForEach(command => client.Add(command)));
        List<string?> faults = [.. keys.Select((key, i) => RebuildCommands.IsTooLong(key) ? RebuildCommands.Refusal
            : replies[(i == 0 ? 0 : ends[i - 1])..ends[i]]
                .Where(reply => reply.Kind == ReplyKind.Error)
                .Select(reply => reply.ToText())
                .FirstOrDefault())];

        // A server that is older than the form of the value gets it by commands.
        var older = faults.Index().Where(fault => fault.Item?.StartsWith(OtherVersion, StringComparison.Ordinal) == true
            && keys[fault.Index] is { Payload: not null, Value: not null }).Select(fault => fault.Index).ToList();
        if (older.Count > 0)
        {
            var again = Put(target, [.. older.Select(i => keys[i] with { Payload = null })]);
            older.Index().ToList().ForEach(one => faults[one.Item] = again[one.Index]);
        }

        return faults;
    }

    private static IEnumerable<ReadOnlyMemory<byte>[]> CommandsFor(RdbKey key)
    {
        ReadOnlyMemory<byte> endsAtMs = RdbReader.FormatInteger(key.ExpiresAtMs);
        if (key.Payload is { } payload)
        {
            return [["RESTORE"u8.ToArray(), key.Name, endsAtMs, payload, "REPLACE"u8.ToArray(), "ABSTTL"u8.ToArray()]];
        }

        var commands = RebuildCommands.CommandsFor(key.Name, key.Value!);
        return key.ExpiresAtMs == 0 ? commands : commands.Append(["PEXPIREAT"u8.ToArray(), key.Name, endsAtMs]);
    }

    private static bool IsSame(RdbKey key, RdbKey before) =>
        Math.Abs(key.ExpiresAtMs - before.ExpiresAtMs) < LateMs
        && (key.Payload ?? default).Span.SequenceEqual((before.Payload ?? default).Span);

    private static List<RdbKey> FindDifferent(TargetConnection target, IReadOnlyList<RdbKey> keys)
    {
        var replies = target.Send(3 * keys.Count, client => KeyReader.Add(client, keys.Select(key => key.Name)));
        return [.. keys.Where((key, i) => !IsSame(target, key, replies.AsSpan(3 * i, 3)))];
    }

    private static bool IsSame(TargetConnection target, RdbKey key, ReadOnlySpan<Reply> replies)
    {
        var nowMs = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();
        if (key.ExpiresAtMs > 0 && key.ExpiresAtMs <= nowMs)
        {
            return true; // It has ended since a file was written.
        }

        if (key.Value is not { } value)
        {
            return false;
        }

        if (value.Elements.RemoveAll(field => field.ExpiresAtMs > 0 && field.ExpiresAtMs <= nowMs) > 0
            && value.Elements.Count == 0)
        {
            return replies[0].Kind != ReplyKind.Bulk;
        }

        if (replies[0].Kind == ReplyKind.Error) // It is too long for a reply.
        {
            return target.Send(1, client => client.Add(RebuildCommands.CounterOf(value.Type), key.Name))[0].Number
                == (value.Stream?.Entries.Count ?? value.Elements.Count);
        }

        return KeyReader.KeyOf(key.Name, replies[0], replies[1], replies[2])
                is { Value: { } found, ExpiresAtMs: var endsAtMs }
            && Math.Abs(endsAtMs - key.ExpiresAtMs) < LateMs
            && RdbPayload.Write(Sort(found)).AsSpan().SequenceEqual(RdbPayload.Write(Sort(value)));
    }

    // So that equal values come to equal bytes. When a consumer was last there, a source does not tell its replicas.
    private static RdbValue Sort(RdbValue value)
    {
        if (value.Type is DataType.Hash or DataType.Set or DataType.SortedSet)
        {
            value.Elements.Sort(static (a, b) => a.Name.Span.SequenceCompareTo(b.Name.Span));
        }

        foreach (var group in value.Stream?.Groups ?? [])
        {
            group.Consumers.ForEach(consumer => consumer.State.SeenTimeMs = 0);
            group.Consumers.Sort(static (a, b) => a.Name.Span.SequenceCompareTo(b.Name.Span));
        }

        value.Stream?.Groups.Sort(static (a, b) => a.Name.Span.SequenceCompareTo(b.Name.Span));
        return value;
    }

    private void ForAll(IEnumerable<RdbKey> keys, Action<TargetConnection, IReadOnlyList<RdbKey>> act) =>
        Parallel.ForEach(
            Partitioner.Create(Pages(keys), EnumerablePartitionerOptions.NoBuffering),
            new ParallelOptions { MaxDegreeOfParallelism = Connections },
            () => new TargetConnection(target),
            (page, _, connection) =>
            {
                act(connection, page);
                progress(page.Count);
                return connection;
            },
            connection => connection.Dispose());

    private static IEnumerable<List<RdbKey>> Pages(IEnumerable<RdbKey> keys)
    {
        var page = new List<RdbKey>();
        var bytes = 0L;
        foreach (var key in keys)
        {
            page.Add(key);
            bytes += key.Payload?.Length ?? BytesMax;
            if (page.Count == KeysMax || bytes >= BytesMax)
            {
                yield return page;
                page = [];
                bytes = 0;
            }
        }

        yield return page;
    }
}
