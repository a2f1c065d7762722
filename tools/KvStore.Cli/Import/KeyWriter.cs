using KvStore.Rdb;
using KvStore.Resp;

namespace KvStore.Cli.Import;

/// <summary>Writes a batch of keys to the target.</summary>
internal static class KeyWriter
{
    // A rejected batch is halved until it has at most this many keys, and is then sent without a transaction.
    private const int MaxKeysWithoutTransaction = 50;

    private const string UnknownCommandError = "ERR unknown command";
    private const string PayloadVersionError = "ERR DUMP payload version";

    private static readonly byte[] Restore = "RESTORE"u8.ToArray();
    private static readonly byte[] Replace = "REPLACE"u8.ToArray();
    private static readonly byte[] AbsTtl = "ABSTTL"u8.ToArray();

    /// <param name="replaces">
    /// False to fail an existing key with <c>BUSYKEY</c>. That needs keys with a payload and without a parsed value,
    /// because rebuilding a key always replaces it.
    /// </param>
    /// <returns>For each key, the reason that it was not written, or null if it was.</returns>
    public static List<string?> Write(TargetConnection target, IReadOnlyList<RdbKey> keys, bool replaces = true)
    {
        var commands = new List<ReadOnlyMemory<byte>[]>();
        var commandRanges = new List<Range>(keys.Count);
        foreach (var key in keys)
        {
            var start = commands.Count;
            commands.AddRange(GetReasonNotToSend(key) is null ? CreateCommands(key, replaces) : []);
            commandRanges.Add(start..commands.Count);
        }

        if (commands.Count == 0)
        {
            return [.. keys.Select(GetReasonNotToSend)];
        }

        // A transaction is a single log entry, which costs a cluster far less than one entry per key. But one rejected
        // command aborts the whole transaction, so the batch is then split to let the other keys through.
        var replies = target.HasSlots ? null : SendTransaction(target, commands);
        if (replies is null && !target.HasSlots && keys.Count > MaxKeysWithoutTransaction)
        {
            return [.. keys.Chunk((keys.Count + 1) / 2).SelectMany(half => Write(target, half, replaces))];
        }

        replies ??= target.Send(commands);
        var errors = keys.Select((key, i) => GetError(key, replies[commandRanges[i]])).ToList();
        RewriteUnsupportedPayloads(target, keys, errors);
        return errors;
    }

    private static Reply[]? SendTransaction(TargetConnection target, List<ReadOnlyMemory<byte>[]> commands)
    {
        var reply = target.Send([RespClient.Command("MULTI"), .. commands, RespClient.Command("EXEC")])[^1];
        target.HasSlots = reply.Kind == ReplyKind.Error && reply.Text.Span.StartsWith("CROSSSLOT"u8);
        return reply.Items;
    }

    private static string? GetReasonNotToSend(RdbKey key) =>
        key.Problem ?? (RebuildCommands.IsTooLarge(key) ? RebuildCommands.TooLargeReason : null);

    private static IEnumerable<ReadOnlyMemory<byte>[]> CreateCommands(RdbKey key, bool replaces)
    {
        var expiresAtMs = RdbReader.FormatInteger(key.ExpiresAtMs);
        if (key.Payload is { } payload)
        {
            ReadOnlyMemory<byte>[] restore = [Restore, key.Name, expiresAtMs, payload, AbsTtl];
            return [replaces ? [.. restore, Replace] : restore];
        }

        var commands = RebuildCommands.Create(key.Name, key.Value!);
        return key.ExpiresAtMs == 0 ? commands : commands.Append(["PEXPIREAT"u8.ToArray(), key.Name, expiresAtMs]);
    }

    private static string? GetError(RdbKey key, Reply[] replies) => GetReasonNotToSend(key)
        ?? replies.Where(reply => reply.Kind == ReplyKind.Error).Select(reply => reply.ToText()).FirstOrDefault();

    private static bool IsTooNew(RdbKey key, string error) => key.Payload is null
        ? key.Value?.Stream?.Idempotency is not null && error.StartsWith(UnknownCommandError, StringComparison.Ordinal)
        : key.Value is not null && error.StartsWith(PayloadVersionError, StringComparison.Ordinal);

    /// <summary>
    /// Rewrites the keys that are too new for the target, with an older payload or else with ordinary commands, and
    /// updates their errors.
    /// </summary>
    private static void RewriteUnsupportedPayloads(
        TargetConnection target, IReadOnlyList<RdbKey> keys, List<string?> errors)
    {
        var indexes = Enumerable.Range(0, keys.Count)
            .Where(i => errors[i] is { } error && IsTooNew(keys[i], error))
            .ToList();
        if (indexes.Count == 0)
        {
            return;
        }

        // Such a target may lack the commands of XADD IDMP.
        var retryErrors = Write(target, indexes.ConvertAll(i => keys[i].WithOlderPayload(losesState: true)
            ?? keys[i] with { Payload = null, Value = keys[i].Value!.WithoutIdempotency() }));
        foreach (var (index, error) in indexes.Zip(retryErrors))
        {
            errors[index] = error;
        }
    }
}
