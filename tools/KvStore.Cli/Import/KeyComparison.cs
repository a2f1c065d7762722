using KvStore.Rdb;
using KvStore.Resp;

namespace KvStore.Cli.Import;

/// <summary>Compares keys of the source with the target, by value and expiry time.</summary>
internal static class KeyComparison
{
    // Before Redis 7, an expiry time can only be estimated from the TTL.
    private const long ExpiryToleranceMs = 1_000;

    /// <summary>Returns the keys that are missing from the target or differ there.</summary>
    public static List<RdbKey> FindDifferent(TargetConnection target, IReadOnlyList<RdbKey> keys)
    {
        const int Stride = KeyReader.CommandsPerKey;
        var replies = target.Send(KeyReader.CreateReads(keys.Select(key => key.Name)));
        return [.. keys.Where((key, i) => !MatchesTarget(target, key, replies.AsSpan(Stride * i, Stride)))];
    }

    /// <summary>Whether two reads of a key from the same server have the same payload and expiry time.</summary>
    public static bool IsUnchanged(RdbKey before, RdbKey after) => HasExpiry(before, after.ExpiresAtMs)
        && before.Payload.GetValueOrDefault().Span.SequenceEqual(after.Payload.GetValueOrDefault().Span);

    /// <summary>Whether an expiry time, which is 0 for none, has been reached.</summary>
    public static bool IsExpired(long expiresAtMs, long nowMs) => expiresAtMs > 0 && expiresAtMs <= nowMs;

    /// <param name="replies">The target's replies to <see cref="KeyReader.CreateReads"/> for this key.</param>
    private static bool MatchesTarget(TargetConnection target, RdbKey key, ReadOnlySpan<Reply> replies)
    {
        // A key or a hash field may have expired since it was read, or since the RDB file was written.
        var nowMs = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();
        if (IsExpired(key.ExpiresAtMs, nowMs))
        {
            return true;
        }

        if (key.Value is not { } value)
        {
            return false; // The value could not be read from the source.
        }

        var dump = replies[0];
        var expiredFields = value.Elements.RemoveAll(field => IsExpired(field.ExpiresAtMs, nowMs));
        if (expiredFields > 0 && value.Elements.Count == 0)
        {
            return dump.Kind != ReplyKind.Bulk;
        }

        if (KeyReader.ParseExpiry(replies) is not { } expiresAtMs || !HasExpiry(key, expiresAtMs))
        {
            return false;
        }

        // DUMP fails for a value that is too large for one reply. Only its length can be compared then.
        if (dump.Kind == ReplyKind.Error)
        {
            return value.Form.LengthCommand is { } command
                && target.Send(RespClient.Command(command, key.Name))[0] is { Kind: ReplyKind.Integer } length
                && length.Number == value.Form.GetLength(value);
        }

        if (KeyReader.ParseKey(key.Name, replies)?.Value is not { } copy)
        {
            return false;
        }

        copy.Elements.RemoveAll(field => IsExpired(field.ExpiresAtMs, nowMs));

        // Redis 5 and 6 have no counters in their streams.
        if (value.Stream is { EntriesAdded: null } || copy.Stream is { EntriesAdded: null })
        {
            value = value.WithoutCounters();
            copy = copy.WithoutCounters();
        }

        return SerializeCanonically(copy).AsSpan().SequenceEqual(SerializeCanonically(value));
    }

    private static bool HasExpiry(RdbKey key, long expiresAtMs) =>
        Math.Abs(key.ExpiresAtMs - expiresAtMs) < ExpiryToleranceMs;

    /// <summary>Normalizes the value in place and serializes it, so that equal values produce equal bytes.</summary>
    private static byte[] SerializeCanonically(RdbValue value)
    {
        if (!value.Form.IsOrdered)
        {
            value.Elements.Sort(static (a, b) => a.Name.Span.SequenceCompareTo(b.Name.Span));
        }

        foreach (var group in value.Stream?.Groups ?? [])
        {
            // Redis does not replicate the time at which a consumer was last seen, and a stream that is rebuilt with
            // commands also loses the time at which it was last active.
            foreach (var (_, consumer) in group.Consumers)
            {
                consumer.SeenTimeMs = 0;
                consumer.ActiveTimeMs = 0;
            }

            group.Consumers.Sort(static (a, b) => a.Name.Span.SequenceCompareTo(b.Name.Span));
        }

        value.Stream?.Groups.Sort(static (a, b) => a.Name.Span.SequenceCompareTo(b.Name.Span));

        // Idempotent IDs expire while the keys are compared, and Redis does not replicate its count of duplicates.
        return RdbPayload.Write(value.WithoutIdempotency());
    }
}
