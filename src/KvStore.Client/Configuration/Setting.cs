namespace KvStore.Client;

/// <summary>One of the <see cref="Settings"/>: its names, and the values that it takes.</summary>
/// <param name="Name">The environment variable. A suffix such as <c>_MS</c> is the unit of a plain number.</param>
/// <param name="ReadBy">The programs for which it has a meaning.</param>
public sealed record Setting(string Name, Servers ReadBy)
{
    /// <summary>The suffix of the setting that names a file with a secret's value.</summary>
    public const string FileSuffix = "_FILE";

    /// <summary>Its name among the arguments of <c>redis-server</c>, if that is not just its own.</summary>
    public string? RedisArgument { get; init; }

    /// <summary>Its other names as a variable, which the images of Redis and Valkey use.</summary>
    public IReadOnlyList<string> RedisVariables { get; init; } = [];

    /// <summary>Whether messages must not show its value, which a file can also provide.</summary>
    public bool IsSecret { get; init; }

    /// <summary>All of its variables.</summary>
    public IEnumerable<string> Variables => RedisVariables.Prepend(Name)
        .SelectMany(name => HasFileForm ? [name, name + FileSuffix] : new[] { name });

    /// <summary>A phrase that describes the valid values, to follow "must be".</summary>
    internal string Expected { get; init; } = "";

    /// <summary>Returns the one spelling of a value that the programs see, or null if the value is invalid.</summary>
    public Func<string, string?> Normalize { get; init; } = text => text;

    // CLUSTER_SECRET_FILE is a setting of its own, because that file is created if it is missing.
    private bool HasFileForm => IsSecret && Name != "CLUSTER_SECRET";

    internal Setting AsText(Predicate<string> isValid, string expected) =>
        this with { Expected = expected, Normalize = text => isValid(text) ? text : null };

    internal Setting AsUrl() =>
        AsText(text => NodeAddress.ParseUrl(text) is not null, "an absolute URL such as http://localhost:4317");

    internal Setting AsPath() => this with
    {
        Expected = "a path with ~ only for your own home directory, and without variables, which only a shell expands",
        Normalize = ValueParser.ParsePath,
    };

    internal Setting AsSwitch(string meaning) => this with
    {
        Expected = $"true or false: {meaning}",
        Normalize = text => ValueParser.ParseSwitch(text) is { } isOn ? (isOn ? "true" : "false") : null,
    };

    internal Setting AsOneOf(params string[] names) => this with
    {
        Expected = string.Join(" or ", names),
        Normalize = text => ValueParser.ParseName(text, names),
    };

    /// <summary>Takes a number in the unit that the name has, or a size or a duration with a unit of its own.</summary>
    internal Setting AsNumber(decimal min, decimal max, string meaning)
    {
        (string Unit, Func<string, decimal?> Parse) kind = Name.Split('_')[^1] switch
        {
            "MB" => (" (MiB), or a size such as 2gb", text => ValueParser.ParseSize(text, 1 << 20) / (1m * (1 << 20))),
            "MS" => (" (milliseconds), or a duration such as 5s", ParseIn(TimeSpan.FromMilliseconds(1))),
            "SECONDS" => (" (seconds), or a duration such as 5m", ParseIn(TimeSpan.FromSeconds(1))),
            "HOURS" => (" (hours), or a duration such as 7d", ParseIn(TimeSpan.FromHours(1))),
            _ => ("", text => ValueParser.ParseInteger(text)),
        };
        return this with
        {
            Expected = FormattableString.Invariant($"a number from {min} to {max}{kind.Unit}: {meaning}"),
            Normalize = text => kind.Parse(text) is { } number && number >= min && number <= max
                ? number.ToString(CultureInfo.InvariantCulture)
                : null,
        };

        static Func<string, decimal?> ParseIn(TimeSpan unit) =>
            text => ValueParser.ParseDuration(text, unit)?.Ticks / (decimal)unit.Ticks;
    }
}
