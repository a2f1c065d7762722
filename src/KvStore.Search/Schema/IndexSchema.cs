namespace KvStore.Search;

/// <summary>The definition of an index. Only the <see cref="SchemaParser"/> changes it.</summary>
internal sealed class IndexSchema
{
    /// <summary>The most numeric and geo fields that have a <see cref="Field.SummarySlot"/>.</summary>
    public const int MaxSummarySlots = 8;

    private static readonly HashSet<ReadOnlyMemory<byte>> DefaultStopWords = new(
        Words.Split(Encoding.ASCII.GetBytes(
            "a an and are as at be but by for if in into is it no not of on or such that the their then there these "
            + "they this to was will with")),
        KeyComparer.Instance);

    public DataType Type { get; set; } = DataType.Hash;

    /// <summary>The prefixes of its keys. The empty one stands for all keys.</summary>
    public List<ReadOnlyMemory<byte>> Prefixes { get; } = [];

    public Language Language { get; set; } = Language.English;

    /// <summary>The words that are neither indexed nor searched for.</summary>
    public HashSet<ReadOnlyMemory<byte>> StopWords { get; set; } = DefaultStopWords;

    public bool HasOwnStopWords => StopWords != DefaultStopWords;

    /// <summary>The factor of every document's score.</summary>
    public double Score { get; set; } = 1;

    /// <summary>Whether the keys that exist are left out until they are written.</summary>
    public bool SkipsInitialScan { get; set; }

    /// <summary>The condition for a key to be indexed, if there is one.</summary>
    public KeyCondition? Filter { get; set; }

    public OrderedDictionary<string, Field> FieldsByName { get; } = [];

    public IReadOnlyList<Field> Fields => FieldsByName.Values;

    public int SummarySlotCount { get; set; }

    /// <summary>
    /// The first sortable numeric field. The documents of each tag are also listed in its order, so that "this
    /// category, under 20, cheapest first" reads one page of postings.
    /// </summary>
    public Field? TagOrder { get; set; }

    /// <summary>The <c>FILTER</c> of an index.</summary>
    /// <param name="Properties">The names of the values in the row that the expression reads.</param>
    public sealed record KeyCondition(string Text, Expression Expression, List<string> Properties);
}
