namespace KvStore.Storage;

/// <summary>
/// One of the <see cref="EvictionSettings"/> as <c>CONFIG</c> names it: Redis's <c>maxmemory</c> or
/// <c>maxmemory-policy</c>, or one of those for a single database, such as <c>maxmemory-policy-db1</c>.
/// </summary>
/// <param name="Database">Null for the databases that have no setting of their own.</param>
public readonly record struct EvictionParameter(int? Database, bool IsPolicy)
{
    /// <summary>The value that removes a setting.</summary>
    public const string DefaultValue = "default";

    // As in redis.conf, a unit without "b" is decimal. The longer ones come first.
    private static readonly (string Suffix, long Bytes)[] Units =
    [
        ("kb", 1L << 10), ("mb", 1L << 20), ("gb", 1L << 30), ("tb", 1L << 40),
        ("k", 1_000), ("m", 1_000_000), ("g", 1_000_000_000), ("t", 1_000_000_000_000), ("b", 1), ("", 1),
    ];

    /// <summary>All parameters: the two shared ones, and then those of each database.</summary>
    public static IReadOnlyList<EvictionParameter> All { get; } =
    [
        .. Enumerable.Range(-1, DatabaseCatalog.DatabaseCount + 1)
            .Select(number => number < 0 ? (int?)null : number)
            .SelectMany(database => new EvictionParameter[] { new(database, false), new(database, true) }),
    ];

    /// <summary>The name for <c>CONFIG</c>.</summary>
    public string Name => $"maxmemory{(IsPolicy ? "-policy" : "")}{(Database is null ? "" : $"-db{Database}")}";

    /// <summary>The variable that gives it its default, such as <c>MAXMEMORY_DB1</c>.</summary>
    public string VariableName => Name.ToUpperInvariant().Replace('-', '_');

    /// <summary>A phrase that describes the valid values, to follow "must be".</summary>
    public string Expected => IsPolicy
        ? $"one of the following: {string.Join(", ", EvictionPolicyExtensions.Names.Select(item => item.Name))}"
        : "a memory value: a whole number of bytes, kb, mb, gb or tb, such as 512mb, or 0 for no limit";

    /// <summary>Returns the parameter with a lower-case <see cref="Name"/>, or null if there is none.</summary>
    public static EvictionParameter? Find(string name) => name.StartsWith("maxmemory", StringComparison.Ordinal)
        ? All.Cast<EvictionParameter?>().FirstOrDefault(parameter => parameter!.Value.Name == name)
        : null;

    /// <summary>Returns whether a text is <see cref="Expected"/> or <see cref="DefaultValue"/>, in any case.</summary>
    public bool IsValid(string text) => TryParse(text, out _);

    /// <summary>Parses a value, in any case.</summary>
    /// <param name="value">A size in bytes, an <see cref="EvictionPolicy"/>, or null for the default.</param>
    /// <returns>False unless the text is <see cref="Expected"/> or <see cref="DefaultValue"/>.</returns>
    internal bool TryParse(string text, out long? value)
    {
        text = text.ToLowerInvariant();
        value = IsPolicy ? ParsePolicy(text) : ParseSize(text);
        return value is not null || text == DefaultValue;
    }

    /// <summary>Formats a value from <see cref="TryParse"/> as <c>CONFIG GET</c> does.</summary>
    internal string Format(long value) => IsPolicy ? ((EvictionPolicy)value).Name : $"{value}";

    private static long? ParsePolicy(string text) =>
        Array.Find(EvictionPolicyExtensions.Names, item => item.Name == text) is { Name: not null } found
            ? (long)found.Policy
            : null;

    private static long? ParseSize(string text)
    {
        var (suffix, unitBytes) = Array.Find(Units, unit => text.EndsWith(unit.Suffix, StringComparison.Ordinal));
        return long.TryParse(text[..^suffix.Length], NumberStyles.None, CultureInfo.InvariantCulture, out var number)
            && number <= long.MaxValue / unitBytes
                ? number * unitBytes
                : null;
    }
}
