using Google.Protobuf.Collections;

namespace KvStore.Storage;

/// <summary>
/// Refuses the content of a backup that a store could not process. A matching hash shows only that an object is as it
/// was written, and not that a node wrote it.
/// </summary>
/// <remarks>
/// Like <see cref="EntryValidator"/>, it checks what every node interprets. It does not check that the rows of a
/// collection agree with each other. An instance checks the chunks of one snapshot, in order.
/// </remarks>
/// <param name="index">The index of the snapshot.</param>
/// <param name="chunkCount">The number of its chunks.</param>
public sealed class BackupValidator(long index, int chunkCount)
{
    /// <summary>The size limit of what is read into one buffer. No node writes anything larger.</summary>
    public const int MaxBufferBytes = ExecutionBudget.MaxLimitBytes;

    private const long MaxKeySizeBytes = 1L << 48;

    private readonly ArrayBufferWriter<byte> _previousKey = new();
    private ArrayBufferWriter<byte>? _block; // The fragments of a large block so far.
    private int _blockBytes;
    private int _nextNumber;

    /// <summary>Decodes consecutive log entries, and checks each one by itself.</summary>
    /// <param name="format">The cluster's format when the entries were archived.</param>
    /// <exception cref="InvalidDataException">The content is malformed. The message is a lower-case clause.</exception>
    /// <exception cref="StorageException">A newer release or too old a build wrote the content.</exception>
    public static IReadOnlyList<Entry> ReadEntries(byte[] content, int format)
    {
        StoredFormat.ThrowIfTooNew(format, "The archived log");
        StoredFormat.ThrowIfTooOld(format, "The archived log");
        var entries = Decode(() => EntryBatch.Parser.ParseFrom(content).Entries);
        foreach (var entry in entries)
        {
            Validate(entry);
        }

        return entries;
    }

    /// <summary>Decodes and checks the next chunk. After a failure, no further chunk can be checked.</summary>
    /// <inheritdoc cref="ReadEntries" path="/exception"/>
    public SnapshotChunk ReadChunk(byte[] content)
    {
        var chunk = Decode(() => SnapshotChunk.Parser.ParseFrom(content));
        StoredFormat.ThrowIfTooNew(chunk.Format, "The snapshot");
        if (chunk.Number == 0)
        {
            StoredFormat.ThrowIfTooOld(chunk.Format, "The snapshot");
        }

        Require(
            chunk.Index == index && chunk.Number == _nextNumber++ && chunk.IsLast == (_nextNumber == chunkCount),
            "a chunk is missing, or belongs to another snapshot");
        Require(IsTime(chunk.TimeMs), "its time is out of range");
        Require(AreTermStarts(chunk.Terms), "its terms are out of order");
        return Decode(() => ValidateRows(chunk));
    }

    /// <summary>Checks an entry as it is in the log, or the last entry of a large write with its rows.</summary>
    /// <exception cref="InvalidDataException">The entry is malformed.</exception>
    internal static void Validate(Entry entry)
    {
        if (Decode(() => entry.HasOldLayout))
        {
            throw new DataTooOldException($"Entry {entry.Index} of the archived log");
        }

        Require(IsTime(entry.TimeMs), "an entry's time is out of range");
        Require(entry.Fragment is null or { TotalBytes: >= 0 and <= MaxBufferBytes }, "a write is too large");
        Require(
            entry.Fragment?.FirstKey is null or { IsEmpty: true } || IsKey(entry.Fragment.FirstKey.Span),
            "a key is malformed");
        Require(entry.FlushedDatabase is >= 0 and < DatabaseCatalog.DatabaseCount, "a database does not exist");
        Decode(() => ValidateRows(entry));
    }

    // The decoders of rows trust their lengths and offsets, because they are on the path of every command.
    private static T Decode<T>(Func<T> decode)
    {
        try
        {
            return decode();
        }
        catch (Exception e)
            when (e is InvalidProtocolBufferException or ArgumentException or IndexOutOfRangeException
                or StorageException or FormatException)
        {
            throw new InvalidDataException("it cannot be decoded", e);
        }
    }

    private static Entry ValidateRows(Entry entry)
    {
        var replaced = entry.Replaced.Span;
        ReadOnlySpan<byte> previousKey = [];
        for (var position = 0; position < entry.RowCount; position++)
        {
            var row = entry.GetRow(position);
            ValidateRow(row, previousKey);
            previousKey = row.Key.Span;
            if (position < entry.KeyCount)
            {
                replaced = replaced[KeySummary.Decode(replaced).EncodedBytes..];
            }
        }

        _ = IdempotencyKeys.CreateRows(entry);
        Require(entry.DroppedCollectionIds.All(IsCollectionId), "a deleted collection has an invalid ID");
        return entry;
    }

    private static void ValidateRow(in StateRow row, ReadOnlySpan<byte> previousKey)
    {
        var key = row.Key.Span;
        Require(IsKey(key), "a key is malformed");
        Require(previousKey.SequenceCompareTo(key) < 0, "its keys are out of order");
        if (key.SequenceEqual(DatabaseCatalog.RowKey))
        {
            Require(DatabaseCatalog.Decode(row).IsValid, "the list of databases is malformed");
        }

        if (row.IsDeleted || ElementRow.IsElementKey(key))
        {
            return;
        }

        Require(row.Type.IsKnown, "a key has an unknown type");
        Require(
            row.Type.IsInline || IsCollectionId(CollectionMetadata.Parser.ParseFrom(row.Value.Span).Id),
            "a collection has an invalid ID");
        Require(KeySummary.Of(row) is { ExpiresAtMs: >= 0, FieldExpiryMs: >= 0 }, "a key has a negative expiry");
        Require(KeySize.Of(row) is >= 0 and <= MaxKeySizeBytes, "a key has an invalid size");
    }

    private static bool IsKey(ReadOnlySpan<byte> key) =>
        ElementRow.IsElementKey(key) ? key.Length >= ElementRow.PrefixBytes : StoredKey.IsValid(key);

    private static bool IsCollectionId(ByteString id) => ElementRow.IsCollectionId(id.Span);

    private static bool IsTime(long timeMs) =>
        timeMs >= 0 && timeMs <= DateTimeOffset.MaxValue.ToUnixTimeMilliseconds();

    // Terms and their first indexes alternate, and neither decreases.
    private static bool AreTermStarts(RepeatedField<long> numbers) => numbers.Count % 2 == 0
        && numbers.Index().All(number => number.Item >= (number.Index < 2 ? 0 : numbers[number.Index - 2]));

    private static void Require(bool condition, string problem)
    {
        if (!condition)
        {
            throw new InvalidDataException(problem);
        }
    }

    private SnapshotChunk ValidateRows(SnapshotChunk chunk)
    {
        foreach (var block in chunk.RawBlocks)
        {
            ValidateBlock(block.Memory);
        }

        if (!chunk.BlockFragment.IsEmpty)
        {
            AddFragment(chunk);
        }

        Require(_block is null || !chunk.IsLast, "it ends within a row");
        return chunk;
    }

    private void AddFragment(SnapshotChunk chunk)
    {
        if (_block is null)
        {
            _blockBytes = chunk.FragmentedBlockBytes;
        }

        _block ??= new ArrayBufferWriter<byte>();
        _block.Write(chunk.BlockFragment.Span);
        Require(
            _blockBytes == chunk.FragmentedBlockBytes && _block.WrittenCount <= _blockBytes
                && _blockBytes <= MaxBufferBytes,
            "a fragment does not fit into its row");
        if (_block.WrittenCount == _blockBytes)
        {
            ValidateBlock(_block.WrittenMemory);
            _block = null;
        }
    }

    private void ValidateBlock(ReadOnlyMemory<byte> block)
    {
        while (!block.IsEmpty)
        {
            var key = SnapshotReader.ReadLengthPrefixed(ref block);
            var row = StateRow.Decode(key, SnapshotReader.ReadLengthPrefixed(ref block));
            Require(row.Index >= 0 && row.Index <= index, "a row is from no entry up to the snapshot");
            Require(!row.IsDeleted, "it holds a deleted row");
            ValidateRow(row, _previousKey.WrittenSpan);
            _previousKey.ResetWrittenCount();
            _previousKey.Write(key.Span);
        }
    }
}
