namespace KvStore.Search;

/// <summary>An index as one query sees it.</summary>
internal sealed class QueryContext
{
    private const int SampledLengths = 256;
    private const int NanosecondsPerDocument = 2_000;

    private RowFinder? _summaries;
    private long? _documentCount;
    private double? _averageLength;

    public QueryContext(Transaction txn, StoredIndex index)
    {
        Meter = new Meter(txn);
        Index = index;
        Schema = index.GetSchema();
        Rows = IndexRows.OpenForQuery(txn, index);
        Postings = Rows[IndexTree.Postings];
        ForgetExpired();
    }

    public Meter Meter { get; }

    public StoredIndex Index { get; }

    public IndexSchema Schema { get; }

    public IndexRows Rows { get; }

    public OrderedRows Postings { get; }

    /// <summary>Whether the scores of the matches will be asked for.</summary>
    public bool NeedsScores { get; set; }

    /// <summary>The distances that the query has found, by their name in the results and by key.</summary>
    public OrderedDictionary<string, Dictionary<ReadOnlyMemory<byte>, double>> Distances => field ??= [];

    public long DocumentCount => _documentCount ??= Count(PostingName.Of(Section.Documents));

    /// <summary>
    /// The average number of words in the first documents. A total would be a row that every write changes.
    /// </summary>
    public double AverageLength => _averageLength ??= Postings
        .Scan(KeyRange.WithPrefix(PostingName.Of(Section.Lengths)), limit: SampledLengths)
        .Select(row => (double)Math.Max(1, new Occurrences(row.Value.Span).DocumentLength))
        .DefaultIfEmpty(1)
        .Average();

    /// <summary>Counts the postings whose names have a prefix.</summary>
    public long Count(byte[] prefix, long limit = long.MaxValue) => Count(KeyRange.WithPrefix(prefix), limit);

    public long Count(KeyRange range, long limit = long.MaxValue)
    {
        Meter.Charge(1_000);
        return Postings.Count(range, limit);
    }

    /// <summary>Returns whether any document has several numbers in a field.</summary>
    public bool HasSeveralNumbers(Field field) =>
        Index.Type == DataType.Json && Count(PostingName.Of(Section.SeveralNumbers, field), limit: 1) > 0;

    /// <summary>Refuses a query that would see only a part of the keys.</summary>
    /// <param name="field">A field whose rows the query needs; null if it needs only the list of documents.</param>
    public void ThrowIfUnbuilt(Field? field = null)
    {
        if (Index.IsBuilding && (field?.Number ?? 0) >= Index.BuiltFields)
        {
            var subject = Index.BuiltFields == 0 ? "The index" : $"The field `{Command.Truncate(field!.Name)}`";
            throw new CommandException($"TRYAGAIN {subject} is still being built. FT.INFO reports the progress.");
        }
    }

    /// <summary>Returns one of the <see cref="Distances"/>; missing if another part has found the key.</summary>
    public PropertyValue GetDistance(string name, ReadOnlyMemory<byte> key) =>
        Distances[name].TryGetValue(key, out var distance) ? distance : default(PropertyValue);

    public ReadOnlySpan<byte> GetSummary(in Candidate candidate)
    {
        if (!candidate.Summary.IsEmpty)
        {
            return candidate.Summary.Span;
        }

        _summaries ??= new RowFinder(Meter.Transaction, Postings);
        return _summaries.Find([(byte)Section.Documents], candidate.Key.Span)!.Value.Span;
    }

    /// <summary>Reads from an indexed document. The caller pays for the memory that it keeps.</summary>
    /// <param name="isUse">Whether the client gets the document, which then counts as used.</param>
    public T Read<T>(ReadOnlyMemory<byte> key, Func<Document, T> read, bool isUse = false)
    {
        var txn = Meter.Transaction;
        var remainingReadBytes = txn.Budget.RemainingReadBytes;
        Meter.Charge(NanosecondsPerDocument);
        if (Document.Open(txn, key, Index.Type, isUse) is not { } document)
        {
            Meter.ThrowIfTooLarge();
            txn.ThrowIfInconsistent();
            throw new InvalidOperationException("A search index lists a key that does not hold its document.");
        }

        try
        {
            var result = read(document);
            Meter.ThrowIfTooLarge();
            txn.Budget.RemainingReadBytes = remainingReadBytes;
            txn.CloseUnwrittenTrees();
            return result;
        }
        catch (InvalidDocumentException e)
        {
            throw new CommandException($"ERR {e.Message}");
        }
    }

    /// <summary>Reads a field's values. One that was not checked when the document was indexed may have none.</summary>
    public List<T> ReadValues<T>(ReadOnlyMemory<byte> key, Func<Document, List<T>> read) => Read(key, document =>
    {
        try
        {
            return read(document);
        }
        catch (InvalidDocumentException)
        {
            Meter.Charge(10 * NanosecondsPerDocument);
            return [];
        }
    });

    /// <summary>Lazily enumerates the terms after a head that match, as the prefixes of their postings.</summary>
    public IEnumerable<byte[]> FindTerms(byte[] head, TermPattern pattern)
    {
        var rest = KeyRange.WithPrefix(PostingName.WithTermPrefix(head, pattern.Prefix.Span));
        while (Postings.Scan(rest, limit: 1) is var next && next.MoveNext())
        {
            var name = next.Current.Key.Span;
            var term = PostingName.ReadTerm(name, head.Length);
            var prefix = name[..PostingName.MeasureWithTerm(name, head.Length)].ToArray();
            var isMatch = pattern.IsMatch(term, Meter, out var deadBytes);
            var skipped = deadBytes > 0 ? PostingName.WithTermPrefix(head, term[..deadBytes]) : prefix;
            rest = rest with { Start = KeyRange.WithPrefix(skipped).End };
            if (isMatch)
            {
                Meter.Retain((3 * Meter.ItemBytes) + prefix.Length);
                yield return prefix;
            }
        }
    }

    // What has expired is stored until the leader deletes it. The query updates its own view for those keys.
    private void ForgetExpired()
    {
        var head = PostingName.Of(Section.Expiries);
        var keys = new List<ReadOnlyMemory<byte>>();
        foreach (var row in Postings.Scan(KeyRange.WithPrefix(head)))
        {
            if (!Meter.Transaction.Clock.HasExpired(BinaryPrimitives.ReadInt64BigEndian(row.Key.Span[head.Length..])))
            {
                break;
            }

            keys.Add(row.Key[(head.Length + sizeof(long))..]);
            Meter.Retain(Meter.ItemBytes + row.Key.Length);
        }

        foreach (var key in keys)
        {
            IndexWriter.Update(Meter, Index, Rows, key, OpenLive, mayHaveStoredRows: true);
        }

        static Document? OpenLive(Transaction txn, ReadOnlyMemory<byte> key, DataType type) =>
            Document.Open(txn, key, type);
    }
}
