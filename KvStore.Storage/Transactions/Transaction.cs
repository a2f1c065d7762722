using System.Runtime.InteropServices;

namespace KvStore.Storage.Transactions;

/// <summary>
/// What a command reads and changes on the leader: the end of the log, where no other write comes between. Only what it
/// changes is logged, so conditions, counters and clocks cannot come to another result on another node.
/// </summary>
/// <remarks>
/// A command reads before its turn comes, on another thread, since that may take a disk's time. When its turn comes, it
/// is looked whether what it read has changed meanwhile; then it decides anew, and only what has changed is read again.
/// (Optimistic concurrency control: H. T. Kung, J. T. Robinson, 1981.)
/// </remarks>
/// <param name="isSingleKey">
/// Whether it reads a single key. A string is read at once, so only a collection can change meanwhile.
/// </param>
internal sealed class Transaction(IKeySource source, bool isSingleKey = false)
{
    /// <summary>How many bytes of keys and values it may write: no node takes a message of more than 64 MiB.</summary>
    public const int MaxWrittenBytes = 32 << 20;

    private const int KeptMax = 100;
    private const int PackedMin = 100;
    private const int PackedFormat = 1;
    // Elements that an entry deletes one by one; a range costs the state more than some rows.
    private const int NamedMax = 100;
    private const int NamedBytesMax = 4 << 10; // A command may delete thousands of collections.
    private const int BytesInStep = 4 << 10;
    private const int ChangesInStep = 32;

    private readonly ReadSet _reads = new(source, isSingleKey);
    private Dictionary<ByteString, Entry> _changes = new(KeyComparer.Instance);
    // Those among them, by their collections.
    private Dictionary<ByteString, List<ByteString>> _elements = new(KeyComparer.Instance);
    private Action? _atEnd;
    private bool _replacesNone; // Whether a key was written that may hold a collection by now.
    private long _clockBegan;
    private bool _isOfThisMoment; // It has asked for the time.

    /// <summary>The moment as of which it reads; see <see cref="KeyChangeTracker"/>.</summary>
    public long StartSequence => _reads.StartSequence;

    /// <summary>The cluster's time, in milliseconds since 1970.</summary>
    public long NowMs
    {
        get
        {
            _isOfThisMoment = true;
            return StartTimeMs;
        }
    }

    /// <summary>The same for who would not decide otherwise a little later.</summary>
    public long StartTimeMs { get; private set; }

    /// <summary>
    /// The same in microseconds when it is first asked for. From there it moves on, for scripts that wait for that.
    /// </summary>
    public long ClockUs
    {
        get
        {
            var now = Stopwatch.GetTimestamp();
            _clockBegan = _clockBegan == 0 ? now : _clockBegan;
            return (NowMs * 1_000) + (long)Stopwatch.GetElapsedTime(_clockBegan, now).TotalMicroseconds;
        }
    }

    /// <summary>The writes that this comes to, each of another key.</summary>
    public Dictionary<ByteString, Entry>.ValueCollection Writes => _changes.Values;

    /// <summary>The same as a <see cref="RowBlock"/>; null when they are few.</summary>
    public ByteString? PackedWrites { get; private set; }

    /// <summary>The ids of collections that are gone, with more elements than <see cref="Writes"/> names.</summary>
    public List<ByteString> DroppedCollectionIds { get; } = [];

    /// <summary>Up to here the log was read.</summary>
    public LogPosition ReadPosition { get; private set; }

    /// <summary>The bytes of values that may be read yet.</summary>
    public long RemainingReadBytes { get; set; }

    /// <summary>
    /// Whether more was to be read, or written. Further keys are not looked for, so what the command came to is void.
    /// </summary>
    public bool IsTooLarge => RemainingReadBytes < 0 || WrittenBytes > MaxWrittenBytes;

    /// <summary>What every node can read; see <see cref="FormatVersions"/>.</summary>
    public int Format => source.Format;

    /// <summary>
    /// Whether it changes something to what not every node can read: then nothing of it may be logged.
    /// </summary>
    public bool NeedsNewerFormat { get; private set; }

    /// <summary>The bytes of all changes, also of those that later ones have replaced.</summary>
    public long WrittenBytes { get; private set; }

    /// <summary>
    /// What it takes to decide anew, beside keys: rows of collections, long values, and as many steps of a script as
    /// take as long.
    /// </summary>
    /// <exception cref="OffloadRequiredException">They are more than <see cref="StepBudget"/>.</exception>
    public long Steps { get; set => field = value <= StepBudget ? value : throw new OffloadRequiredException(); }

    /// <summary>How many whoever decides can wait for.</summary>
    public long StepBudget { get; set; } = long.MaxValue;

    /// <summary>Whether it may not wait for the disk: if it had to, it ends so, or is not current.</summary>
    public bool IsCacheOnly { get; set; }

    /// <summary>Who tells a command about the node that carries it out; null where nobody does.</summary>
    public ICommandCaller? Caller { get; set; }

    /// <summary>How often it has read a key that holds something, and one that does not.</summary>
    public (int Hits, int Misses) Lookups { get; private set; }

    /// <summary>Begins anew.</summary>
    public void Begin(long nowMs)
    {
        _reads.Begin();
        Reset(nowMs);
    }

    /// <summary>Whether a command that has decided would come to the same now; any thread.</summary>
    /// <param name="toleranceMs">For how long the time that it has asked for is good enough.</param>
    public bool Validate(long nowMs, long toleranceMs = 10)
    {
        // What is to live for a second would have ended before it stands in the log.
        var isLate = _isOfThisMoment && Math.Abs(nowMs - StartTimeMs) > toleranceMs;
        return !isLate && _reads.IsCurrent(StartTimeMs, nowMs) && !(_replacesNone && source.Changes.HasCollections);
    }

    /// <summary>Begins anew, when nothing changes any more. What is as it was is not read again.</summary>
    public void BeginReexecution(long nowMs)
    {
        _reads.BeginReexecution();
        Reset(nowMs);
    }

    /// <summary>What a key holds, with what this command has changed.</summary>
    public ReadResult Read(ReadOnlySpan<byte> key) => ReadRow(key).AsOf(StartTimeMs);

    /// <summary>The same, ended or not.</summary>
    public ReadResult ReadRow(ReadOnlySpan<byte> key)
    {
        if (FindChange(key) is { } change)
        {
            Count(change.Value.Length);
            return ReadResult.FromWrite(change);
        }

        if (IsTooLarge)
        {
            return default;
        }

        var found = _reads.Read(key, IsCacheOnly);
        ReadPosition = ReadPosition.Max(found.Position);
        Count(found.Value?.Length ?? 0);
        var (hits, misses) = found.AsOf(StartTimeMs).Value is null ? (0, 1) : (1, 0);
        Lookups = ElementRow.IsElementKey(key) ? Lookups : (Lookups.Hits + hits, Lookups.Misses + misses);
        return found;
    }

    /// <summary>The same of a key that holds one kind of value, or none.</summary>
    /// <exception cref="WrongTypeException">It holds another kind.</exception>
    public ReadResult Read(ReadOnlySpan<byte> key, DataType type) =>
        Read(key) is var found && (found.Value is null || found.Type == type) ? found : throw new WrongTypeException();

    /// <summary>The elements of a collection in a range, with what this command has changed.</summary>
    /// <param name="key">Where the collection stands: no element changes without it.</param>
    public IEnumerable<StateRow> Scan(ReadOnlySpan<byte> key, RowRange range)
    {
        var own = _elements.GetAlternateLookup<ReadOnlySpan<byte>>()
                .TryGetValue(ElementRow.GetCollectionPrefix(range.Start.Span), out var elements)
            ? elements : [];
        RemainingReadBytes -= own.Count;
        Steps += own.Count / ChangesInStep;
        var changes = own
            .Where(element => range.Contains(element.Span))
            .Select(element => StateRow.FromWrite(_changes[element]))
            .ToList();
        changes.Sort((a, b) => range.IsReverse ? StateRow.Compare(b, a) : StateRow.Compare(a, b));
        var deleted = changes.Count(change => change.IsDeleted);
        var limit = (int)Math.Min(int.MaxValue, (long)range.Limit + deleted);
        var found = IsTooLarge ? [] : _reads.Scan(key, range with { Limit = limit }, IsCacheOnly, StepBudget - Steps);
        RemainingReadBytes -= found.Concat(changes).Sum(row => (long)row.Key.Length + row.Value.Length);
        Steps += changes.Count + found.Count;
        return StateRow.Merge(changes, found, range.IsReverse).Where(row => !row.IsDeleted).Take(range.Limit);
    }

    /// <summary>
    /// All keys from one on, in the order of their bytes, with what this command has changed. It does not decide anew
    /// when others come and go meanwhile.
    /// </summary>
    public IEnumerable<StateRow> ScanKeys(ReadOnlyMemory<byte> from = default)
    {
        var own = Writes.Where(change =>
            !ElementRow.IsElementKey(change.Key.Span) && change.Key.Span.SequenceCompareTo(from.Span) >= 0)
            .Select(StateRow.FromWrite).ToList();
        own.Sort(StateRow.Compare);
        return StateRow.Merge(own, source.ScanKeys(from, IsCacheOnly)).Where(row =>
            ++Steps > 0 && !row.IsDeleted && (row.ExpiresAtMs == 0 || row.ExpiresAtMs > StartTimeMs));
    }

    /// <summary>Whether a key may have changed since a moment, though it may be as it was again.</summary>
    public bool HasChanged(ReadOnlySpan<byte> key, long since) =>
        !source.Changes.IsUnchanged(KeyChangeTracker.HashKey(key), since);

    /// <summary>Whoever is to read what this writes needs a format.</summary>
    public void RequireFormat(int format) => NeedsNewerFormat |= format > Format;

    /// <summary>Makes a number for a new collection that no other has ever had.</summary>
    public ByteString CreateCollectionId()
    {
        // By their time new ones stand behind all others, and are not merged with them on disk.
        var id = new byte[ElementRow.IdBytes];
        BinaryPrimitives.WriteInt64BigEndian(id, StartTimeMs);
        source.GenerateId(id.AsSpan(sizeof(long)));
        return UnsafeByteOperations.UnsafeWrap(id);
    }

    /// <summary>Gives a key a value. If it held a collection, that is gone.</summary>
    /// <param name="expiresAtMs">When the value ends; 0 for never.</param>
    public void Put(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value, long expiresAtMs = 0)
    {
        DeleteElements(key.Span);
        PutRow(key, value, DataType.String, expiresAtMs);
    }

    /// <summary>
    /// Gives a key what another one holds, or held. The elements of a collection belong to this key from now on.
    /// </summary>
    public void Move(ReadOnlyMemory<byte> key, in ReadResult value)
    {
        DeleteElements(key.Span);
        PutRow(key, value.Value!.Value, value.Type, value.ExpiresAtMs);
    }

    /// <summary>Gives the value of a key another end.</summary>
    /// <param name="expiresAtMs">0 for never.</param>
    public void SetExpiry(ReadOnlyMemory<byte> key, in ReadResult value, long expiresAtMs) =>
        PutRow(key, value.Value!.Value, value.Type, expiresAtMs);

    /// <summary>
    /// Has the elements go of what a key holds, ended or not: another value is about to take its place.
    /// </summary>
    public void DeleteElements(ReadOnlySpan<byte> key)
    {
        var change = FindChange(key);
        // While nobody has ever used a collection, nobody pays for a look.
        if (change is null && !source.Changes.HasCollections)
        {
            _replacesNone = true;
            return;
        }

        var found = change is null ? _reads.Read(key, IsCacheOnly) : ReadResult.FromWrite(change);
        if (found.Type == DataType.String || found.Value is not { } head)
        {
            return;
        }

        var collection = CollectionMetadata.Parser.ParseFrom(head.Span);
        Drop(key, collection.Id);
        if (!collection.ExpiryIndexId.IsEmpty)
        {
            Drop(key, collection.ExpiryIndexId);
        }
    }

    /// <summary>
    /// Writes what stands under a key, or one element of a collection, and leaves all others as they are.
    /// </summary>
    public void PutRow(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value, DataType type, long expiresAtMs = 0) =>
        Change(new Entry
        {
            Key = ByteString.CopyFrom(key.Span), // It may outlive the request that it came in.
            Value = UnsafeByteOperations.UnsafeWrap(value),
            ExpiresAtMs = expiresAtMs,
            Type = type,
        });

    /// <summary>Takes a key's value away, with all its elements.</summary>
    /// <returns>Whether it had one; else nothing changes.</returns>
    public bool Delete(ReadOnlyMemory<byte> key)
    {
        if (Read(key.Span).Value is null)
        {
            return false;
        }

        DeleteElements(key.Span);
        DeleteRow(key);
        return true;
    }

    /// <summary>Takes away what stands under a key, or one element of a collection, and nothing else.</summary>
    /// <param name="isExpiration">Whether it had ended before.</param>
    public void DeleteRow(ReadOnlyMemory<byte> key, bool isExpiration = false) =>
        Change(new Entry { Key = ByteString.CopyFrom(key.Span), IsDelete = true, IsExpiration = isExpiration });

    /// <summary>Packs the changes, if they are many: whoever decides does it, and not the loop.</summary>
    public void PackWrites(int minRows = PackedMin) =>
        PackedWrites ??= _changes.Count >= minRows && Format >= PackedFormat ? RowBlock.Pack(Writes) : null;

    /// <summary>Has something written once the command is done, however much it changes until then.</summary>
    public void WriteAtEnd(Action write) => _atEnd += write;

    /// <summary>Writes that.</summary>
    public void FlushCollections()
    {
        _atEnd?.Invoke();
        _atEnd = null;
    }

    private void Reset(long nowMs)
    {
        _atEnd = null;
        _clockBegan = 0;
        NeedsNewerFormat = false;
        PackedWrites = null;
        StartTimeMs = nowMs;
        _isOfThisMoment = false;
        _replacesNone = false;
        ReadPosition = default;
        RemainingReadBytes = long.MaxValue;
        WrittenBytes = 0;
        Steps = 0;
        Lookups = default;
        if (_changes.Count > KeptMax)
        {
            _changes = new(KeyComparer.Instance);
            _elements = new(KeyComparer.Instance); // A large one takes long to clear.
        }

        _changes.Clear();
        _elements.Clear();
        DroppedCollectionIds.Clear();
    }

    private void Drop(ReadOnlySpan<byte> key, ByteString id)
    {
        var elements = Scan(key, ElementRow.GetRange(id.Span) with { Limit = NamedMax + 1 }).ToList();
        if (elements.Count > NamedMax || elements.Sum(element => element.Key.Length) > NamedBytesMax)
        {
            DroppedCollectionIds.Add(id);
        }
        else
        {
            elements.ForEach(element => DeleteRow(element.Key));
        }
    }

    private Entry? FindChange(ReadOnlySpan<byte> key) =>
        _changes.Count > 0 && _changes.GetAlternateLookup<ReadOnlySpan<byte>>().TryGetValue(key, out var change)
            ? change
            : null;

    private void Change(Entry change)
    {
        WrittenBytes += change.Key.Length + change.Value.Length;
        if (IsTooLarge)
        {
            return;
        }

        if (ElementRow.IsElementKey(change.Key.Span) && !_changes.ContainsKey(change.Key))
        {
            var byCollection = _elements.GetAlternateLookup<ReadOnlySpan<byte>>();
            (CollectionsMarshal.GetValueRefOrAddDefault(
                byCollection, ElementRow.GetCollectionPrefix(change.Key.Span), out _) ??= [])
                .Add(change.Key);
        }

        _changes[change.Key] = change;
    }

    // A value was read, perhaps one that this command has written itself.
    private void Count(int valueBytes)
    {
        RemainingReadBytes -= valueBytes;
        Steps += valueBytes / BytesInStep;
    }
}

/// <summary>A command is for another kind of value than the one that its key holds.</summary>
internal sealed class WrongTypeException() : Exception("The key holds another kind of value.");
