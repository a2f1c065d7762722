using System.IO.Hashing;
using System.Runtime.InteropServices;

namespace KvStore.Search;

/// <summary>
/// Derives the rows of one document. Within the limits, they are a function of the document and the index alone.
/// </summary>
/// <param name="previous">The document's earlier groups. One with the same input is not derived again.</param>
internal sealed class DocumentRows(StoredIndex index, Document document, List<RowGroup> previous, Meter meter)
{
    /// <summary>
    /// The limit on the size of a document's rows in all indexes together, with 64 bytes for each. Deleting the old
    /// rows and writing the new ones must fit into one transaction, or the key could never expire.
    /// </summary>
    public const int MaxBytes = 32 << 20;

    /// <summary>The limit on a tag or a word. RocksDB copies the names of rows into its indexes.</summary>
    public const int MaxTermBytes = 64 << 10;

    // So much is allowed in each index without a look at the others. All indexes together add 16 MiB at most.
    private const int UncheckedBytes = 32 << 10;
    private const int RowOverheadBytes = 64;
    private const int MaxOrderedBytes = 512;
    private const int MinStemmedBytes = 4;
    private const int PositionsBetweenValues = 100;
    private const int NanosecondsPerRow = 300;
    private const int NanosecondsPerStem = 700;
    private const int NanosecondsPerTextByte = 20;

    private readonly IndexSchema _schema = index.GetSchema();

    // With a seed that clients do not know, none can make two documents collide.
    private readonly XxHash3 _digest = new(BinaryPrimitives.ReadInt64LittleEndian(index.Id.Span[1..]));
    private readonly List<RowGroup> _groups = [];
    private long _bytes; // Of the groups, and of the rows of the next one.
    private long _groupedBytes;
    private long? _bytesElsewhere;
    private bool _isBeyondLimit;

    /// <summary>Returns the size of the document's rows in the other indexes.</summary>
    public Func<long> MeasureElsewhere { get; init; } = static () => 0;

    /// <summary>Whether the document has lacked room that its rows in other indexes take.</summary>
    public bool IsCrowdedOut => _bytesElsewhere > 0 && _isBeyondLimit;

    /// <summary>Returns the groups, in the order of their numbers.</summary>
    public List<RowGroup> Derive()
    {
        try
        {
            if (!PassesFilter())
            {
                return DeriveUnindexed(problem: null);
            }

            AddFilters();
            AddText();
            foreach (var field in _schema.Fields.Where(field => field.Type == FieldType.Vector))
            {
                AddVector(field);
            }

            ThrowIfBeyondLimit();
            meter.ThrowIfTooLarge();
            return _groups;
        }
        catch (InvalidDocumentException e)
        {
            return DeriveUnindexed(e.Message);
        }
        catch (ExecutionAbortedException) when (meter.Transaction.Budget.RemainingReadBytes < 0)
        {
            return DeriveUnindexed("The document is too large to be indexed");
        }
    }

    // The expiry stays, because the document may become valid when a field expires.
    private List<RowGroup> DeriveUnindexed(string? problem)
    {
        _groups.Clear();
        _digest.Reset();
        _bytes = _groupedBytes = 0;
        var name = PostingName.Of(Section.Failures);
        AddFilterGroup(problem is null ? [] : [new Row(name, Encoding.UTF8.GetBytes(problem))]);
        return _groups;
    }

    private bool PassesFilter()
    {
        if (_schema.Filter is not { } filter)
        {
            return true;
        }

        try
        {
            return filter.Expression([.. filter.Properties.Select(ReadProperty)], meter).IsTrue;
        }
        catch (CommandException)
        {
            return false; // As in Redis, for example if a field is missing.
        }

        PropertyValue ReadProperty(string name) => name == "__key" ? document.Key
            : _schema.FieldsByName.TryGetValue(name, out var field)
                ? document.Read(field.Source, field.Type == FieldType.Numeric)
                : document.Read(new FieldSource(Encoding.UTF8.GetBytes(name), Path: null));
    }

    private void AddFilters()
    {
        var summary = Summary.Create(_schema.SummarySlotCount);
        var rows = new List<Row>();
        Add(rows, PostingName.Of(Section.Documents), summary);
        foreach (var field in _schema.Fields)
        {
            if (field.IndexesMissing && !document.Has(field))
            {
                Add(rows, PostingName.Of(Section.Missing, field), default);
            }

            if (field.IsNumber)
            {
                AddNumbers(rows, field, summary);
            }
            else if (field.Type == FieldType.Tag || field is { Type: FieldType.Text, IsSortable: true })
            {
                var texts = document.ReadTexts(field);
                AddTags(rows, field, field is { Type: FieldType.Tag, IsSearchable: true } ? texts : [], summary);
                if (field.IsSortable && texts is [var first, ..])
                {
                    AddOrder(rows, field, first);
                }
            }
        }

        if (_schema.TagOrder is { } order && document.ReadNumbers(order) is [var number])
        {
            foreach (var (tag, _, _) in rows.FindAll(row => row.Key.Span[0] == (byte)Section.Tags))
            {
                Add(rows, PostingName.WithNumber(PostingName.ByNumber(tag.Span), Score.ToSortable(number)), summary);
            }
        }

        AddFilterGroup(rows);
    }

    private void AddFilterGroup(List<Row> rows)
    {
        if (document.NextExpiryMs > 0)
        {
            var name = PostingName.WithNumber(PostingName.Of(Section.Expiries), (ulong)document.NextExpiryMs);
            rows.Add(new Row(name, default));
        }

        foreach (var row in rows)
        {
            Digest(row.Key.Length, row.Key.Span);
            Digest(row.Value.Length, row.Value.Span);
        }

        AddGroup(RowGroup.Filters, () => rows);
    }

    private void AddNumbers(List<Row> rows, Field field, byte[] summary)
    {
        var numbers = document.ReadNumbers(field);
        if (field.SummarySlot is { } slot)
        {
            Summary.Write(summary, slot, numbers);
        }

        var head = PostingName.Of(numbers.Count == 1 ? Section.Numbers : Section.SeveralNumbers, field);
        numbers.ForEach(number => Add(rows, PostingName.WithNumber(head, Score.ToSortable(number)), summary));
    }

    private void AddTags(List<Row> rows, Field field, List<ReadOnlyMemory<byte>> texts, byte[] summary)
    {
        var head = PostingName.Of(Section.Tags, field);
        foreach (var text in texts)
        {
            meter.Charge((long)NanosecondsPerTextByte * text.Length);
            if (field.Separator is not { } separator)
            {
                AddTag(text);
                continue;
            }

            foreach (var range in text.Span.Split(separator))
            {
                AddTag(text[range][Ascii.Trim(text.Span[range])]);
            }
        }

        void AddTag(ReadOnlyMemory<byte> tag)
        {
            if (!tag.IsEmpty || field.IndexesEmpty)
            {
                Add(rows, PostingName.WithTerm(head, CheckLength(field, field.NormalizeTag(tag)).Span), summary);
            }
        }
    }

    private void AddOrder(List<Row> rows, Field field, ReadOnlyMemory<byte> text) => Add(
        rows,
        text.Length > MaxOrderedBytes
            ? PostingName.Of(Section.Unordered, field)
            : PostingName.WithTerm(PostingName.Of(Section.Order, field), field.NormalizeForSorting(text).Span),
        default);

    private void AddText()
    {
        var texts = new List<(Field Field, ReadOnlyMemory<byte> Text)>();
        foreach (var field in _schema.Fields.Where(field => field is { Type: FieldType.Text, IsSearchable: true }))
        {
            foreach (var text in document.ReadTexts(field))
            {
                texts.Add((field, text));
                Digest(((long)field.Number << 32) + text.Length, text.Span);
            }
        }

        if (texts.Count > 0)
        {
            AddGroup(RowGroup.Text, () => CreateTextRows(texts));
        }
    }

    private List<Row> CreateTextRows(List<(Field Field, ReadOnlyMemory<byte> Text)> texts)
    {
        var words = FindWords(texts, out var length);
        var stems = new Dictionary<ReadOnlyMemory<byte>, List<int>>(KeyComparer.Instance);
        var rows = new List<Row>();
        Add(rows, PostingName.Of(Section.Lengths), Occurrences.Encode(length, []));
        foreach (var (word, positions) in words)
        {
            AddTerm(Section.Words, word, positions);
            var stemmed = positions.FindAll(position => _schema.Fields[position / Occurrences.MaxWords].IsStemmed);
            if (word.Length >= MinStemmedBytes && stemmed.Count > 0)
            {
                meter.Charge(NanosecondsPerStem);
                if (_schema.Language.Stem(word) is var stem && !stem.Span.SequenceEqual(word.Span))
                {
                    (CollectionsMarshal.GetValueRefOrAddDefault(stems, stem, out _) ??= []).AddRange(stemmed);
                }
            }
        }

        foreach (var (stem, positions) in stems)
        {
            positions.Sort();
            AddTerm(Section.Stems, stem, positions);
        }

        return rows;

        void AddTerm(Section section, ReadOnlyMemory<byte> term, List<int> positions) => Add(
            rows,
            PostingName.WithTerm([(byte)section], term.Span),
            Occurrences.Encode(length, CollectionsMarshal.AsSpan(positions)));
    }

    private Dictionary<ReadOnlyMemory<byte>, List<int>> FindWords(
        List<(Field Field, ReadOnlyMemory<byte> Text)> texts, out int length)
    {
        var words = new Dictionary<ReadOnlyMemory<byte>, List<int>>(KeyComparer.Instance);
        var gap = Math.Clamp(Occurrences.MaxWords / 2 / texts.Count, 1, PositionsBetweenValues);
        var position = 0;
        length = 0;
        foreach (var (field, text) in texts)
        {
            meter.Charge((long)NanosecondsPerTextByte * text.Length);
            position = Math.Max(position + gap, field.Number * Occurrences.MaxWords);
            var found = text.IsEmpty && field.IndexesEmpty ? [text] : Words.Split(text);
            foreach (var word in found.Where(word => !_schema.StopWords.Contains(word)))
            {
                if (position / Occurrences.MaxWords != field.Number || ++length > Occurrences.MaxWords)
                {
                    throw new InvalidDocumentException("The document has too many words");
                }

                CheckLength(field, word);
                (CollectionsMarshal.GetValueRefOrAddDefault(words, word, out _) ??= []).Add(position++);
            }
        }

        return words;
    }

    private void AddVector(Field field)
    {
        if (document.ReadVectorText(field) is { } text)
        {
            Digest(text.Length, text.Span);
            AddGroup(RowGroup.FirstVector + field.Number, () =>
            {
                meter.Charge((_schema.Type == DataType.Json ? 8L : 1L) * text.Length);
                List<Row> rows = [];
                Add(rows, [(byte)field.Number], document.ParseVector(field, text.Span));
                return rows;
            });
        }
    }

    private static ReadOnlyMemory<byte> CheckLength(Field field, ReadOnlyMemory<byte> term) =>
        term.Length <= MaxTermBytes
            ? term
            : throw new InvalidDocumentException(field, $"tags or words of at most {MaxTermBytes} bytes");

    private void Add(List<Row> rows, byte[] name, ReadOnlyMemory<byte> value)
    {
        meter.Charge(NanosecondsPerRow + document.Key.Length);
        _bytes += RowOverheadBytes + (2L * name.Length) + document.Key.Length + value.Length;
        ThrowIfBeyondLimit();
        rows.Add(new Row(name, value));
    }

    private void ThrowIfBeyondLimit()
    {
        if (_bytes > UncheckedBytes && _bytes + (_bytesElsewhere ??= MeasureElsewhere()) > MaxBytes)
        {
            _isBeyondLimit = true;
            throw new InvalidDocumentException($"The document needs more than {MaxBytes} bytes in all of its indexes");
        }
    }

    private void Digest(long header, ReadOnlySpan<byte> bytes)
    {
        meter.Charge(bytes.Length / 4);
        _digest.Append(MemoryMarshal.AsBytes([header]));
        _digest.Append(bytes);
    }

    // Ends the digest of a group's input.
    private void AddGroup(int number, Func<List<Row>> createRows)
    {
        var digest = _digest.GetCurrentHashAsUInt64();
        _digest.Reset();
        var same = previous.FindIndex(group => group.Number == number && group.Digest == digest);
        _groups.Add(same >= 0 ? previous[same] : RowGroup.Create(number, digest, createRows(), _bytes - _groupedBytes));
        _bytes = _groupedBytes += _groups[^1].Bytes;
    }
}
