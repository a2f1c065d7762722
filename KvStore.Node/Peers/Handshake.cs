using KvStore.Client;

namespace KvStore.Node.Peers;

/// <summary>What a node says about itself in the headers of an upgrade request or of its response.</summary>
internal sealed record Handshake
{
    /// <summary>In a refusal, the ID of the cluster that has been recovered from the sender's.</summary>
    public const string SuccessorHeader = "KvStore-Successor";

    private const string FromHeader = "KvStore-From";
    private const string ToHeader = "KvStore-To";
    private const string NodesHeader = "KvStore-Nodes";
    private const string ProcessHeader = "KvStore-Process";
    private const string SequenceHeader = "KvStore-Sequence";
    private const string ClusterHeader = "KvStore-Cluster";
    private const string ShardHeader = "KvStore-Shard";
    private const string ZoneHeader = "KvStore-Zone";
    private const string CommitHeader = "KvStore-Commit";
    private const string UrlHeader = "KvStore-Url";
    private const string RedisHeader = "KvStore-Redis";
    private const string PeerUrlHeader = "KvStore-Peer-Url";
    private const string ConfiguredUrlHeader = "KvStore-Configured-Url";
    private const string FormatHeader = "KvStore-Format";
    private const string WrittenFormatHeader = "KvStore-Written-Format";
    private const string KnownIpsHeader = "KvStore-Known-Ips";

    /// <summary>The sender's node ID.</summary>
    public required string From { get; init; }

    /// <summary>The ID of the node that the sender expects at the other end.</summary>
    public required string To { get; init; }

    /// <summary>The IDs in the sender's <c>NODES</c>, separated by commas; empty if it uses <c>JOIN</c>.</summary>
    public required string Nodes { get; init; }

    /// <summary>The random ID of the sender's process. It tells a restart from a lost connection.</summary>
    public string? ProcessId { get; init; }

    /// <summary>Increases with every request and response of the sender's process.</summary>
    public long Sequence { get; init; }

    /// <summary>The sender's cluster; null if its store is empty.</summary>
    public string? ClusterId { get; init; }

    /// <summary>The sender's <c>SHARD</c>; null if it has none.</summary>
    public string? Shard { get; init; }

    /// <summary>The sender's <c>ZONE</c>; null if it has none.</summary>
    public string? Zone { get; init; }

    /// <summary>The sender's commit index.</summary>
    public long CommitIndex { get; init; }

    /// <summary>The URL at which HTTP clients reach the sender.</summary>
    public string? PublicUrl { get; init; }

    /// <summary>The URL at which Redis clients reach the sender; null or empty if it has no Redis listener.</summary>
    public string? RedisUrl { get; init; }

    /// <summary>The address under which the sender believes that it is a member.</summary>
    public Uri? PeerUrl { get; init; }

    /// <summary>The sender's address according to its own <c>NODES</c> or <c>PEER_URL</c>.</summary>
    public Uri? ConfiguredUrl { get; init; }

    /// <summary>The newest format version that the sender can read.</summary>
    public int Format { get; init; }

    /// <summary>The format version of the sender's data.</summary>
    public int WrittenFormat { get; init; }

    /// <summary>The IP addresses of the sender's connected peers; see <see cref="PeerIpCache"/>.</summary>
    public string? KnownIps { get; init; }

    /// <summary>Reads a handshake. A missing or malformed header yields its property's default.</summary>
    /// <param name="getHeader">Returns the value of a header, or null.</param>
    public static Handshake Read(Func<string, string?> getHeader)
    {
        return new Handshake
        {
            From = getHeader(FromHeader) ?? "",
            To = getHeader(ToHeader) ?? "",
            Nodes = getHeader(NodesHeader) ?? "",
            ProcessId = getHeader(ProcessHeader),
            Sequence = GetNumber<long>(SequenceHeader),
            ClusterId = getHeader(ClusterHeader),
            Shard = getHeader(ShardHeader) is { } shard && NodeAddress.IsValidId(shard) ? shard : null,
            Zone = getHeader(ZoneHeader) is { } zone && NodeAddress.IsValidId(zone) ? zone : null,
            CommitIndex = GetNumber<long>(CommitHeader),
            PublicUrl = GetUrl(UrlHeader, "http", "https"),
            RedisUrl = GetUrl(RedisHeader, "redis"),
            PeerUrl = NodeAddress.ParseUrl(getHeader(PeerUrlHeader)),
            ConfiguredUrl = NodeAddress.ParseUrl(getHeader(ConfiguredUrlHeader)),
            Format = GetNumber<int>(FormatHeader),
            WrittenFormat = GetNumber<int>(WrittenFormatHeader),
            KnownIps = getHeader(KnownIpsHeader),
        };

        // Clients receive these URLs in redirects and in Redis replies.
        string? GetUrl(string name, params string[] schemes) =>
            getHeader(name) is { } text
            && !text.AsSpan().ContainsAnyExceptInRange(' ', '~')
            && Uri.TryCreate(text, UriKind.Absolute, out var url)
            && schemes.Any(scheme => text.StartsWith($"{scheme}://", StringComparison.Ordinal))
            && url is { Host.Length: > 0, Port: >= 0 }
                ? text
                : null;

        T GetNumber<T>(string name)
            where T : struct, IParsable<T> =>
            T.TryParse(getHeader(name), CultureInfo.InvariantCulture, out var number) ? number : default;
    }

    /// <summary>Returns the headers that carry the handshake.</summary>
    public IEnumerable<(string Name, string Value)> ToHeaders()
    {
        (string Name, string? Value)[] headers =
        [
            (FromHeader, From),
            (ToHeader, To),
            (NodesHeader, Nodes),
            (ProcessHeader, ProcessId),
            (SequenceHeader, $"{Sequence}"),
            (ClusterHeader, ClusterId),
            (ShardHeader, Shard),
            (ZoneHeader, Zone),
            (CommitHeader, $"{CommitIndex}"),
            (UrlHeader, PublicUrl),
            (RedisHeader, RedisUrl),
            (PeerUrlHeader, PeerUrl?.GetLeftPart(UriPartial.Authority)),
            (ConfiguredUrlHeader, ConfiguredUrl?.GetLeftPart(UriPartial.Authority)),
            (FormatHeader, $"{Format}"),
            (WrittenFormatHeader, $"{WrittenFormat}"),
            (KnownIpsHeader, KnownIps),
        ];
        return headers.Where(header => header.Value is { Length: > 0 }).Select(header => (header.Name, header.Value!));
    }
}
