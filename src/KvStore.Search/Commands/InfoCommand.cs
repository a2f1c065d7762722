namespace KvStore.Search;

/// <summary><c>FT.INFO index</c></summary>
internal static class InfoCommand
{
    private const string Unlimited = "index_capacity";

    // They describe Redis's memory and are always 0, but node-redis 4 finds what follows them by its position.
    private static readonly string[] Placeholders =
    [
        "num_terms", "num_records", "inverted_sz_mb", "vector_index_sz_mb", "total_inverted_index_blocks",
        "offset_vectors_sz_mb", "doc_table_size_mb", "sortable_values_size_mb", "key_table_size_mb",
        "records_per_doc_avg", "bytes_per_record_avg", "offsets_per_term_avg", "offset_bits_per_record_avg",
    ];

    private static readonly string[] CollectorPlaceholders =
    [
        "bytes_collected", "total_ms_run", "total_cycles", "average_cycle_time_ms", "last_run_time_ms",
        "gc_numeric_trees_missed", "gc_blocks_denied",
    ];

    private static readonly string[] CursorCounts = ["global_idle", "global_total", Unlimited, "index_total"];

    public static Reply Run(Transaction txn, Arguments request)
    {
        var index = txn.GetIndex(request[1]);
        var context = new QueryContext(txn, index);
        var schema = context.Schema;
        var engine = SearchEngine.Of(txn);
        var copies = schema.Fields.Select(field => Measure(engine.Vectors.Find(index, field))).ToList();
        var failures = context.Count(PostingName.Of(Section.Failures));
        var cursors = engine.Cursors.Count(index.Id);
        return Map(
        [
            ("index_name", index.Name.Memory),
            ("index_options", Array.Empty<Reply>()),
            ("index_definition", Describe(schema)),
            ("attributes", Reply.Array(schema.Fields.Select(Describe))),
            ("num_docs", context.DocumentCount),
            ("max_doc_id", context.DocumentCount),
            .. Placeholders.Select(name => (name, name switch
            {
                "vector_index_sz_mb" => Number(copies.Sum(copy => copy.Bytes) / (double)(1 << 20)),
                "num_terms" or "num_records" or "total_inverted_index_blocks" => 0,
                _ => Number(0),
            })),
            ("hash_indexing_failures", failures),
            ("indexing", index.IsBuilding ? 1 : 0),
            ("percent_indexed", Number(IndexBuild.GetProgress(txn, index, context.Rows))),
            ("gc_stats", Map([.. CollectorPlaceholders.Select(name => (name, Number(0)))])),
            ("cursor_stats",
                Map([.. CursorCounts.Select(name => (name, (Reply)(name == Unlimited ? 0 : cursors)))])),
            .. schema.HasOwnStopWords
                ? [("stopwords_list", Reply.Array(schema.StopWords.Select(word => (Reply)word)))]
                : Array.Empty<(string, Reply)>(),
            ("Index Errors", DescribeFailures(context, failures, txn.CanAccess(request, index, KeyAccess.Read))),
            ("unlinked_vectors", copies.Sum(copy => (long)copy.UnlinkedCount)),
            ("aliases", Reply.Array(index.Aliases.Select(alias => (Reply)alias.Memory))),
            ("create_arguments", Reply.Array(index.Arguments.Select(argument => (Reply)argument.Memory))),
        ]);
    }

    private static (long Bytes, int UnlinkedCount) Measure(VectorCopy? copy)
    {
        using (copy)
        {
            return (copy?.Bytes ?? 0, Math.Max(0, copy?.Graph?.UnlinkedCount ?? 0));
        }
    }

    private static Reply Map(IEnumerable<(string Name, Reply Value)> pairs) =>
        Reply.Map([.. pairs.SelectMany(pair => (Reply[])[Reply.Status(pair.Name), pair.Value])]);

    private static Reply Number(double number) => Reply.Double(Score.Format(number));

    private static Reply Describe(IndexSchema schema)
    {
        List<(string, Reply)> pairs =
        [
            ("key_type", schema.Type == DataType.Json ? "JSON" : "HASH"),
            ("prefixes", Reply.Array(schema.Prefixes.Select(prefix => (Reply)prefix))),
        ];
        if (schema.Filter is { } filter)
        {
            pairs.Add(("filter", filter.Text));
        }

        if (schema.Language != Language.English)
        {
            pairs.Add(("default_language", schema.Language.Name));
        }

        return Map([.. pairs, ("default_score", Number(schema.Score))]);
    }

    private static Reply Describe(Field field)
    {
        List<(string, Reply)> pairs = [("identifier", field.Source.Identifier), ("attribute", field.Name)];
        pairs.Add(("type", Field.GetTypeName(field.Type)));
        if (field.Type == FieldType.Text)
        {
            pairs.Add(("WEIGHT", Number(field.Weight)));
        }
        else if (field.Type == FieldType.Tag)
        {
            pairs.Add(("SEPARATOR", field.Separator is { } separator ? [separator] : Array.Empty<byte>()));
        }
        else if (field.Space is { } space)
        {
            pairs.Add(("algorithm", space.HasGraph ? "HNSW" : "FLAT"));
            pairs.Add(("data_type", space.IsFloat64 ? "FLOAT64" : "FLOAT32"));
            pairs.Add(("dim", space.Dimensions));
            pairs.Add(("distance_metric", space.Metric));
            pairs.AddRange(space.HasGraph ? [("M", space.M), ("ef_construction", space.EfConstruction)] : []);
        }

        (string Name, bool IsSet)[] options =
        [
            ("CASESENSITIVE", field.IsCaseSensitive),
            ("SORTABLE", field.IsSortable),
            ("UNF", field.IsUnnormalized || field is { IsSortable: true, Type: FieldType.Numeric }),
            ("NOSTEM", !field.IsStemmed),
            ("NOINDEX", !field.IsSearchable),
            ("WITHSUFFIXTRIE", field.HasSuffixTrie),
            ("INDEXEMPTY", field.IndexesEmpty),
            ("INDEXMISSING", field.IndexesMissing),
        ];
        Reply[] flags = [.. options.Where(option => option.IsSet).Select(option => Reply.Status(option.Name))];
        return Reply.ByProtocol((Reply[])[.. Map(pairs).Items!, .. flags], Map([.. pairs, ("flags", flags)]));
    }

    // It names the first such key, to those who may read all.
    private static Reply DescribeFailures(QueryContext context, long count, bool mayRead)
    {
        var head = PostingName.Of(Section.Failures);
        var first = context.Postings.Scan(KeyRange.WithPrefix(head), limit: mayRead ? 1 : 0);
        var isFound = first.MoveNext();
        return Map(
        [
            ("indexing failures", count),
            ("last indexing error", isFound ? first.Current.Value : (Reply)"N/A"),
            ("last indexing error key", isFound ? first.Current.Key[head.Length..] : (Reply)"N/A"),
        ]);
    }
}
