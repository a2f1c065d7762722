namespace KvStore.Search;

/// <summary>One field of an index's schema. Only the <see cref="SchemaParser"/> sets its properties.</summary>
/// <param name="Number">Its position in the schema, by which rows refer to it.</param>
/// <param name="Name">What queries call it.</param>
internal sealed record Field(int Number, string Name, FieldSource Source, FieldType Type)
{
    public bool IsNumber => Type is FieldType.Numeric or FieldType.Geo;

    public bool IsSortable { get; set; }

    /// <summary>Whether it is sorted as it is written, instead of in lower case.</summary>
    public bool IsUnnormalized { get; set; }

    /// <summary>Whether queries can search it, as they cannot with <c>NOINDEX</c>.</summary>
    public bool IsSearchable { get; set; } = true;

    public bool IndexesMissing { get; set; }

    public bool IndexesEmpty { get; set; }

    /// <summary>Whether it was declared <c>WITHSUFFIXTRIE</c>. A suffix can be searched for in any field.</summary>
    public bool HasSuffixTrie { get; set; }

    /// <summary>Text: how much an occurrence counts in a score.</summary>
    public double Weight { get; set; } = 1;

    /// <summary>Text: whether its words are also found by their stems.</summary>
    public bool IsStemmed { get; set; } = true;

    /// <summary>Tags: what separates them; null if each value is one tag.</summary>
    public byte? Separator { get; set; }

    public bool IsCaseSensitive { get; set; }

    /// <summary>Numbers: its position in a document's summary; null if that has no room for it.</summary>
    public int? SummarySlot { get; set; }

    public VectorSpace? Space { get; set; }

    public static string GetTypeName(FieldType type) => type.ToString().ToUpperInvariant();

    /// <summary>Returns a tag as the index has it.</summary>
    public ReadOnlyMemory<byte> NormalizeTag(ReadOnlyMemory<byte> tag) => IsCaseSensitive ? tag : Words.ToLower(tag);

    /// <summary>Returns what <c>SORTBY</c> compares of a text or a tag.</summary>
    public ReadOnlyMemory<byte> NormalizeForSorting(ReadOnlyMemory<byte> text) =>
        IsSortable && !IsUnnormalized && !IsCaseSensitive ? Words.ToLower(text) : text;
}
