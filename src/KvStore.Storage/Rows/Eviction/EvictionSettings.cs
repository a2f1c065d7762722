namespace KvStore.Storage;

/// <summary>
/// The values of the <see cref="EvictionParameter"/>s that are set, and the <see cref="EvictionGroup"/>s that follow
/// from them. Immutable.
/// </summary>
/// <remarks>
/// As in Redis, <c>maxmemory</c> limits the sum of all databases. A database with a setting of its own leaves that sum.
/// It has no limit unless it has its own, and has the shared policy unless it has its own.
/// </remarks>
public sealed class EvictionSettings
{
    /// <summary>No database has a limit or evicts.</summary>
    public static readonly EvictionSettings None = new([]);

    private readonly Dictionary<EvictionParameter, long> _values;
    private readonly EvictionGroup[] _groupsByDatabase;
    private Tuple<EvictionSettings, EvictionSettings>? _merged; // The last argument of Over, and its result.

    private EvictionSettings(Dictionary<EvictionParameter, long> values)
    {
        _values = values;
        var own = values.Keys.Select(parameter => parameter.Database).OfType<int>().ToHashSet();
        var databases = Enumerable.Range(0, DatabaseCatalog.DatabaseCount).ToList();
        Shared = CreateGroup(database: null, [.. databases.Except(own)]);
        _groupsByDatabase =
            [.. databases.Select(number => own.Contains(number) ? CreateGroup(number, [number]) : Shared)];
        Groups = [.. _groupsByDatabase.Distinct()];
    }

    /// <summary>The group of the databases that have no setting of their own. It may have none.</summary>
    public EvictionGroup Shared { get; }

    /// <summary>The groups, which together have each database once.</summary>
    public IReadOnlyList<EvictionGroup> Groups { get; }

    /// <summary>Returns the group of a database.</summary>
    public EvictionGroup GetGroup(int database) => _groupsByDatabase[database];

    /// <summary>Returns a value as <c>CONFIG GET</c> shows it: one that is not set reads as what applies.</summary>
    public string Format(EvictionParameter parameter)
    {
        var group = parameter.Database is { } database ? GetGroup(database) : Shared;
        return parameter.Format(parameter.IsPolicy ? (long)group.Policy : group.MaxBytes);
    }

    /// <summary>Returns whether a parameter has a value.</summary>
    public bool IsSet(EvictionParameter parameter) => _values.ContainsKey(parameter);

    /// <summary>Returns a copy with values set, or removed by <see cref="EvictionParameter.DefaultValue"/>.</summary>
    /// <exception cref="ArgumentException">A text is not <see cref="EvictionParameter.IsValid"/>.</exception>
    public EvictionSettings With(IEnumerable<(EvictionParameter Parameter, string Text)> changes)
    {
        var values = new Dictionary<EvictionParameter, long>(_values);
        foreach (var (parameter, text) in changes)
        {
            if (!parameter.TryParse(text, out var value))
            {
                throw new ArgumentException($"{parameter.Name} must be {parameter.Expected}.", nameof(changes));
            }

            values.Remove(parameter);
            if (value is { } number)
            {
                values.Add(parameter, number);
            }
        }

        return values.Count == 0 ? None : new EvictionSettings(values);
    }

    /// <summary>Returns these settings, completed with defaults. Repeating the call costs nothing.</summary>
    public EvictionSettings Over(EvictionSettings defaults)
    {
        if (_values.Count == 0)
        {
            return defaults;
        }

        if (_merged is not { } merged || merged.Item1 != defaults)
        {
            var values = _values.UnionBy(defaults._values, static pair => pair.Key).ToDictionary();
            _merged = merged = new(defaults, new EvictionSettings(values));
        }

        return merged.Item2;
    }

    /// <summary>Lists the values that are set, as in <c>maxmemory-db1=1048576</c>; empty if none is.</summary>
    public override string ToString() => string.Join(
        ", ", EvictionParameter.All.Where(IsSet).Select(parameter => $"{parameter.Name}={Format(parameter)}"));

    /// <summary>Returns whether a stored setting names a database, a size and a policy that can exist.</summary>
    internal static bool IsValid(StoredEvictionSetting stored) =>
        stored is { Database: >= 0 and < DatabaseCatalog.DatabaseCount, MaxBytes: >= 0 }
        && Enum.IsDefined((EvictionPolicy)stored.Policy);

    internal static EvictionSettings Decode(IEnumerable<StoredEvictionSetting> settings)
    {
        var values = new Dictionary<EvictionParameter, long>();
        foreach (var stored in settings)
        {
            int? database = stored.HasDatabase ? stored.Database : null;
            if (stored.HasMaxBytes)
            {
                values[new(database, IsPolicy: false)] = stored.MaxBytes;
            }

            if (stored.HasPolicy)
            {
                values[new(database, IsPolicy: true)] = stored.Policy;
            }
        }

        return values.Count == 0 ? None : new EvictionSettings(values);
    }

    internal IEnumerable<StoredEvictionSetting> Encode()
    {
        foreach (var parameter in EvictionParameter.All.Where(IsSet))
        {
            var stored = parameter.IsPolicy
                ? new StoredEvictionSetting { Policy = (int)_values[parameter] }
                : new StoredEvictionSetting { MaxBytes = _values[parameter] };
            if (parameter.Database is { } database)
            {
                stored.Database = database;
            }

            yield return stored;
        }
    }

    private EvictionGroup CreateGroup(int? database, int[] databases)
    {
        var sharedPolicy = _values.GetValueOrDefault(new(Database: null, IsPolicy: true));
        var policy = (EvictionPolicy)_values.GetValueOrDefault(new(database, IsPolicy: true), sharedPolicy);
        var maxBytes = _values.GetValueOrDefault(new(database, IsPolicy: false));
        return new EvictionGroup(database, databases, maxBytes, policy);
    }
}
