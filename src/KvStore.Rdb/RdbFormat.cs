using static KvStore.Rdb.RdbFeatures;

namespace KvStore.Rdb;

/// <summary>
/// A version of the RDB format in which a file can be written. A server refuses a file that is newer than itself, so
/// each format is named after the oldest server that loads it.
/// </summary>
public sealed class RdbFormat
{
    /// <summary>Where the versions of Valkey's own format start.</summary>
    internal const ushort FirstValkeyVersion = 80;

    private readonly RdbFeatures _features;

    private RdbFormat(string name, string servers, ushort version, RdbFeatures features)
    {
        Name = name;
        Servers = servers;
        Version = version;
        _features = features;
    }

    /// <summary>The format that holds every value.</summary>
    public static RdbFormat Latest { get; } = new("redis-8.8", "Redis 8.8 or later", 14, RdbFeatures.All);

    /// <summary>All formats. Those of Redis come first, from the oldest.</summary>
    public static IReadOnlyList<RdbFormat> All { get; } =
    [
        new("redis-7.0", "Redis 7.0 or later, and Valkey", 10, None),
        new("redis-7.4", "Redis 7.4 or later", 12, FieldExpiry),
        new("redis-8.6", "Redis 8.6 or later", 13, FieldExpiry | Idempotency),
        Latest,
        new("valkey-9.0", "Valkey 9.0 or later", 80, FieldExpiry),
    ];

    /// <summary>The name by which an operator chooses the format, such as <c>redis-7.0</c>.</summary>
    public string Name { get; }

    /// <summary>The servers that load it, as a phrase.</summary>
    public string Servers { get; }

    internal ushort Version { get; }

    /// <summary>Whether the format is Valkey's own.</summary>
    internal bool IsValkey => Version >= FirstValkeyVersion;

    /// <summary>The nine characters with which a file starts.</summary>
    internal string Magic => IsValkey ? $"VALKEY{Version:D3}" : $"REDIS{Version:D4}";

    /// <summary>Returns the format with a <see cref="Name"/>, or null if there is none.</summary>
    public static RdbFormat? Find(string name) => All.FirstOrDefault(format => format.Name == name);

    internal static RdbFormat GetOldest(RdbFeatures features) => All.First(format => format.Holds(features));

    internal bool Holds(RdbFeatures features) => GetLacking(features) == None;

    internal RdbFeatures GetLacking(RdbFeatures features) => features & ~_features;
}
