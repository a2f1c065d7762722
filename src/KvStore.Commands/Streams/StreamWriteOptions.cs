using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>The options of <c>XADD</c> and <c>XTRIM</c>, and the trimming that they request.</summary>
internal sealed class StreamWriteOptions
{
    // What an approximate trim removes at most without LIMIT, as in Redis.
    private const int DefaultLimit = 100 * RedisStream.MaxNodeEntries;

    // While the new entries are small, one in this many appends measures the oldest entries, which may be larger.
    private const int AppendsPerMeasurement = RedisStream.MaxNodeEntries / 2;

    private readonly StreamDeletePolicy _policy;
    private readonly long? _limit;
    private long? _maxLength;
    private StreamId? _minId;
    private bool _isApproximate;

    /// <summary>Parses the options that follow the key. For <c>XADD</c>, parsing stops at the entry's ID.</summary>
    /// <exception cref="CommandException">An option is invalid or in conflict with another.</exception>
    public StreamWriteOptions(Arguments request, bool isXAdd)
    {
        StreamDeletePolicy? policy = null;
        var end = isXAdd ? request.Count - 1 : request.Count;
        while (NextIndex < end)
        {
            if (policy is null && StreamArguments.ParseDeletePolicy(request, NextIndex) is { } parsedPolicy)
            {
                policy = parsedPolicy;
                NextIndex++;
            }
            else if (NextIndex + 1 == request.Count)
            {
                break; // Every remaining option is followed by at least one argument.
            }
            else if (request.Is(NextIndex, "MAXLEN"u8) || request.Is(NextIndex, "MINID"u8))
            {
                ParseThreshold(request);
            }
            else if (request.Is(NextIndex, "LIMIT"u8))
            {
                _limit = ParseNonNegative(request, NextIndex + 1, "ERR The LIMIT argument must be >= 0.");
                NextIndex += 2;
            }
            else if (isXAdd && request.Is(NextIndex, "NOMKSTREAM"u8))
            {
                RequiresExistingStream = true;
                NextIndex++;
            }
            else if (isXAdd && (request.Is(NextIndex, "IDMP"u8) || request.Is(NextIndex, "IDMPAUTO"u8)))
            {
                CommandException.ThrowIf(
                    Idempotency is not null, "ERR syntax error, IDMP/IDMPAUTO specified multiple times");
                Idempotency = IdempotencyOption.Parse(request, NextIndex);
                NextIndex += Idempotency.Value.IdempotentId is null ? 2 : 3;
            }
            else
            {
                break;
            }
        }

        _policy = policy ?? StreamDeletePolicy.KeepReferences;
        CommandException.ThrowIf(!isXAdd && NextIndex < request.Count);
        CommandException.ThrowIf(
            Idempotency is not null && NextIndex < request.Count && !request.Is(NextIndex, "*"u8),
            "ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs");
        CommandException.ThrowIf(
            _limit is not null && !HasThreshold,
            "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy");
        CommandException.ThrowIf(
            _limit is not null && !_isApproximate,
            "ERR syntax error, LIMIT cannot be used without the special ~ option");
    }

    /// <summary>The index of the first argument after the options.</summary>
    public int NextIndex { get; private set; } = 2;

    /// <summary>The <c>NOMKSTREAM</c> option.</summary>
    public bool RequiresExistingStream { get; }

    /// <summary>The <c>IDMP</c> or <c>IDMPAUTO</c> option, or null if there is none.</summary>
    public IdempotencyOption? Idempotency { get; }

    private bool HasThreshold => _maxLength is not null || _minId is not null;

    /// <summary>
    /// Returns false if <see cref="Trim"/> can be left out after one more entry, as is usual with <c>MAXLEN ~</c>.
    /// Reading the stream costs less before it is written than afterwards.
    /// </summary>
    /// <param name="entryBytes">The size of the new entry's encoding.</param>
    public bool MayTrimAfterAdd(RedisStream stream, int entryBytes)
    {
        if (!_isApproximate || _policy != StreamDeletePolicy.KeepReferences || _maxLength is not > 1)
        {
            return true;
        }

        var excess = stream.Count + 1 - _maxLength.Value;
        return excess > 0
            && (excess % AppendsPerMeasurement == 1 || !RedisStream.FitInOneNode(excess + 1, entryBytes))
            && !stream.AreInFirstNode(excess + 1);
    }

    /// <summary>
    /// Removes the oldest entries beyond the threshold. With <c>~</c> it removes whole nodes (see
    /// <see cref="RedisStream.RoundDownToNodes"/>) unless it fills the transaction, so most appends trim nothing.
    /// </summary>
    /// <returns>The number of entries removed.</returns>
    public long Trim(Transaction txn, RedisStream stream)
    {
        // With MINID, any entry can be in excess; the ID range below selects them.
        var excessOverMaxLength = _maxLength is { } maxLength ? stream.Count - maxLength : 0;
        var excess = _minId > StreamId.Min ? stream.Count : excessOverMaxLength;
        if (excess <= 0)
        {
            return 0;
        }

        var remover = new StreamEntryRemover(stream, _policy);
        var maxRemovableId = remover.MaxRemovableId;
        var maxId = _minId <= maxRemovableId ? _minId.Value.Previous : maxRemovableId;
        var limit = Math.Min(!_isApproximate || _limit == 0 ? long.MaxValue : _limit ?? DefaultLimit, stream.Count);
        var maxRemoved = Math.Min(excess, limit);
        if (maxId < StreamId.Max)
        {
            maxRemoved = stream.CountEntries(maxId, limit: maxRemoved);
        }

        // With DELREF or ACKED, Redis examines entries one by one, so only LIMIT stops it at the end of a node.
        if (_isApproximate && _policy == StreamDeletePolicy.KeepReferences)
        {
            maxRemoved = stream.RoundDownToNodes(maxRemoved);
        }
        else if (_isApproximate && limit < maxRemoved + RedisStream.MaxNodeEntries)
        {
            maxRemoved = Math.Min(maxRemoved, stream.RoundDownToNodes(limit));
        }

        if (maxRemoved == 0)
        {
            return 0;
        }

        if (!remover.ChecksGroups)
        {
            return stream.TrimOldest(maxRemoved);
        }

        var removed = new List<StreamId>();
        StreamId? firstRetained = null;
        var maxFitting = stream.GetMaxTrimmedCount();
        var readBytes = txn.Budget.RemainingReadBytes;
        foreach (var row in stream.Scan(StreamId.Min, maxId))
        {
            if (removed.Count == maxFitting)
            {
                break; // The next trim continues.
            }

            var id = stream.GetIdOnly(row);
            if (remover.IsStillReferenced(id))
            {
                firstRetained ??= id;
                txn.Budget.RemainingReadBytes = readBytes; // Nothing of it is kept.
                continue;
            }

            readBytes = txn.Budget.RemainingReadBytes;
            removed.Add(id);
            if (removed.Count == maxRemoved)
            {
                break;
            }
        }

        // What the groups hold of an entry can have any size.
        var doneCount = 0;
        for (; doneCount < removed.Count && stream.HasRoomToTrim(doneCount + 1); doneCount++)
        {
            remover.RemoveReferences(removed[doneCount]);
        }

        stream.Trim(removed[..doneCount], firstRetained);
        return doneCount;
    }

    private static long ParseNonNegative(Arguments request, int index, string negativeError)
    {
        var value = request.GetInteger(index);
        CommandException.ThrowIf(value < 0, negativeError);
        return value;
    }

    // Parses "MAXLEN | MINID [= | ~] threshold" at NextIndex and advances past it.
    private void ParseThreshold(Arguments request)
    {
        CommandException.ThrowIf(
            HasThreshold, "ERR syntax error, MAXLEN and MINID options at the same time are not compatible");
        var index = NextIndex + 1;
        _isApproximate = request.Is(index, "~"u8);
        if ((_isApproximate || request.Is(index, "="u8)) && index + 1 < request.Count)
        {
            index++;
        }

        if (request.Is(NextIndex, "MAXLEN"u8))
        {
            _maxLength = ParseNonNegative(request, index, "ERR The MAXLEN argument must be >= 0.");
        }
        else
        {
            _minId = StreamArguments.ParseId(request[index]);
        }

        NextIndex = index + 1;
    }
}
