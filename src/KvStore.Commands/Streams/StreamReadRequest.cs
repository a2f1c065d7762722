using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>The arguments of <c>XREAD</c> or <c>XREADGROUP</c>.</summary>
/// <param name="BlockMs">How long to wait for entries: 0 for no limit, null for not at all.</param>
/// <param name="Count">The maximum number of entries per stream.</param>
/// <param name="Group">The consumer group. It is empty for <c>XREAD</c>.</param>
/// <param name="Consumer">The consumer. It is empty for <c>XREAD</c>.</param>
/// <param name="NoAck">Whether entries are delivered without becoming pending.</param>
/// <param name="Streams">Each key with the unparsed ID after which to read.</param>
/// <param name="ClaimMinIdleMs">How long a pending entry must be idle to be claimed, or null to claim none.</param>
/// <param name="MaxCount">See <see cref="StreamReadLimit"/>.</param>
/// <param name="MaxBytes">See <see cref="StreamReadLimit"/>.</param>
internal sealed record StreamReadRequest(
    bool IsGroupRead,
    long? BlockMs,
    long Count,
    ReadOnlyMemory<byte> Group,
    ReadOnlyMemory<byte> Consumer,
    bool NoAck,
    List<(ReadOnlyMemory<byte> Key, ReadOnlyMemory<byte> Id)> Streams,
    long? ClaimMinIdleMs,
    long? MaxCount,
    long? MaxBytes)
{
    // A blocked client with CLAIM looks for idle entries this many times per min-idle-time, but not too often.
    private const int ClaimRetriesPerIdleTime = 4;
    private const int MinClaimRetryMs = 100;

    private const string UnbalancedRead =
        "ERR Unbalanced 'xread' list of streams: for each stream key an ID, '+', or '$' must be specified.";

    private const string UnbalancedGroupRead =
        "ERR Unbalanced 'xreadgroup' list of streams: for each stream key an ID or '>' must be specified.";

    private static readonly string[] ReadOptions = ["COUNT 1", "BLOCK 1", "MAXCOUNT 1", "MAXSIZE 1"];
    private static readonly string[] GroupReadOptions = [.. ReadOptions, "GROUP 2", "NOACK", "CLAIM 1"];

    /// <summary>Returns the keys, which are the first half of the arguments after <c>STREAMS</c>.</summary>
    public static IEnumerable<ReadOnlyMemory<byte>> FindKeys(Arguments request, bool isGroup)
    {
        var streamsIndex = new RequestOptions(request, 1, isGroup ? GroupReadOptions : ReadOptions).NextIndex;
        var hasStreams = streamsIndex < request.Count && request.Is(streamsIndex, "STREAMS"u8);
        var keyCount = hasStreams ? (request.Count - streamsIndex - 1) / 2 : 0;
        return Enumerable.Range(streamsIndex + 1, keyCount).Select(i => request[i]);
    }

    /// <summary>Parses a request. The result refers to the request's memory.</summary>
    /// <exception cref="CommandException">An argument is missing or invalid.</exception>
    public static StreamReadRequest Parse(Arguments request, bool isGroup)
    {
        var options = new RequestOptions(request, 1, isGroup ? GroupReadOptions : ReadOptions);
        CommandException.ThrowIf(options.NextIndex == request.Count || !request.Is(options.NextIndex, "STREAMS"u8));
        var blockMs = options.GetInteger("BLOCK", "ERR timeout is not an integer or out of range");
        CommandException.ThrowIf(blockMs < 0, "ERR timeout is negative");
        CommandException.ThrowIf(blockMs > long.MaxValue / 2, "ERR timeout is out of range");

        var firstKey = options.NextIndex + 1;
        var (keyCount, remainder) = Math.DivRem(request.Count - firstKey, 2);
        CommandException.ThrowIf(keyCount == 0 || remainder != 0, isGroup ? UnbalancedGroupRead : UnbalancedRead);
        var group = options["GROUP"].GetValueOrDefault();
        CommandException.ThrowIf(isGroup && !options.Has("GROUP"), "ERR Missing GROUP option for XREADGROUP");
        var consumer = isGroup ? request[options.ArgumentIndex("GROUP") + 1] : default;
        var streams = new List<(ReadOnlyMemory<byte> Key, ReadOnlyMemory<byte> Id)>(keyCount);
        for (var i = firstKey; i < firstKey + keyCount; i++)
        {
            ArgumentLimits.ThrowIfInvalidKey(request[i].Span);
            streams.Add((request[i], request[i + keyCount]));
        }

        var maxCount = options.GetInteger("MAXCOUNT");
        var maxBytes = options.GetInteger("MAXSIZE");
        CommandException.ThrowIf(maxCount <= 0, "ERR MAXCOUNT must be a positive integer");
        CommandException.ThrowIf(maxBytes <= 0, "ERR MAXSIZE must be a positive integer");
        var count = options.GetInteger("COUNT") is long limit and > 0 ? limit : maxCount ?? long.MaxValue;
        CommandException.ThrowIf(maxCount < count, "ERR MAXCOUNT must be greater than or equal to COUNT");
        var claimMinIdleMs = options.GetInteger("CLAIM", "ERR min-idle-time is not an integer or out of range");
        CommandException.ThrowIf(claimMinIdleMs < 0, "ERR min-idle-time must be a positive integer");
        var isNoAck = options.Has("NOACK");
        return new StreamReadRequest(
            isGroup, blockMs, count, group, consumer, isNoAck, streams, claimMinIdleMs, maxCount, maxBytes);
    }

    /// <summary>Creates the limit for one execution; null if the request has none.</summary>
    public StreamReadLimit? CreateLimit() => (MaxCount ?? MaxBytes) is null ? null : new(MaxCount, MaxBytes);

    /// <summary>Returns the unparsed IDs in a new array.</summary>
    public ReadOnlyMemory<byte>[] CopyIds() => [.. Streams.Select(stream => stream.Id)];

    /// <summary>Describes what the client waits for, or returns null if the request has no <c>BLOCK</c>.</summary>
    public KeyWait? CreateWait()
    {
        if (BlockMs is not { } timeoutMs)
        {
            return null;
        }

        // No write signals that a pending entry has become idle.
        TimeSpan? retryInterval = ClaimMinIdleMs is { } minIdleMs
            ? KeyWait.ToTimeout(Math.Max(MinClaimRetryMs, minIdleMs / ClaimRetriesPerIdleTime) / 1_000.0)
            : null;

        // A group read wakes on any change to the key, because deleting the stream must fail it with NOGROUP.
        var awaitedType = IsGroupRead ? null : ValueKind.Stream;
        var keys = Streams.Select(stream => stream.Key);
        return new KeyWait(awaitedType, keys, KeyWait.ToTimeout(timeoutMs / 1_000.0)) { RetryInterval = retryInterval };
    }
}
