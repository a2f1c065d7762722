namespace Aspire.Hosting.ApplicationModel;

/// <summary>
/// A KvStore cluster: equal nodes that keep the same data, of which one leads. Redis clients connect to all of them and
/// follow the leader. Its arguments, the variables of its environment, and its certificate are those of each node.
/// </summary>
public sealed class KvStoreResource
    : Resource, IResourceWithConnectionString, IResourceWithArgs, IResourceWithEnvironment, IResourceWithWaitSupport
{
    internal KvStoreResource(string name, string prefix)
        : base(name) => Prefix = prefix;

    /// <summary>The nodes. The first leads whenever it is there.</summary>
    public IReadOnlyList<KvStoreNodeResource> Nodes => AllNodes;

    /// <summary>The page that shows the cluster live.</summary>
    public KvStorePageResource Page { get; internal set; } = null!;

    /// <summary>What Redis clients must show.</summary>
    public required ParameterResource PasswordParameter { get; init; }

    /// <summary>What the nodes show one another, and whoever administers them.</summary>
    public required ParameterResource SecretParameter { get; init; }

    /// <summary>Where the first node serves Redis clients.</summary>
    public EndpointReference PrimaryEndpoint => Nodes[0].RedisEndpoint;

    /// <summary>Where the first node serves HTTP.</summary>
    public EndpointReference HttpEndpoint => Nodes[0].HttpEndpoint;

    /// <summary>
    /// The first node alone, for clients that take one address: <c>redis://:password@host:port</c>, or <c>rediss://</c>
    /// with TLS.
    /// </summary>
    public ReferenceExpression UriExpression
    {
        get
        {
            var scheme = EndpointProperty.Scheme;
            var address = EndpointProperty.HostAndPort;
            return ReferenceExpression.Create(
                $"{PrimaryEndpoint.Property(scheme)}://:{PasswordParameter:uri}@{PrimaryEndpoint.Property(address)}");
        }
    }

    /// <summary>
    /// All nodes, as StackExchange.Redis takes them: <c>host:port,host:port,password=…</c>, and <c>ssl=true</c> with
    /// TLS.
    /// </summary>
    public ReferenceExpression ConnectionStringExpression
    {
        get
        {
            var addresses = Join(node =>
                ReferenceExpression.Create($"{node.RedisEndpoint.Property(EndpointProperty.HostAndPort)}"));
            var security =
                PrimaryEndpoint.GetTlsValue(ReferenceExpression.Create($",ssl=true"), ReferenceExpression.Empty);
            return ReferenceExpression.Create($"{addresses},password={PasswordParameter}{security}");
        }
    }

    /// <summary>The nodes, while their number may change.</summary>
    internal List<KvStoreNodeResource> AllNodes { get; } = [];

    /// <summary>What the names of its nodes begin with.</summary>
    internal string Prefix { get; }

    /// <summary>How many followers must confirm a write; 0 when nobody has said.</summary>
    internal int WriteQuorum { get; set; }

    /// <summary>Where the nodes keep their data.</summary>
    internal string DataPath { get; set; } = Path.Combine(Path.GetTempPath(), $"kvstore-{Path.GetRandomFileName()}");

    /// <summary>Whether the data goes when the application ends.</summary>
    internal bool IsTemporary { get; set; } = true;

    /// <summary>All nodes, as <c>NODES</c> of each node has them.</summary>
    internal ReferenceExpression Addresses =>
        Join(node => ReferenceExpression.Create($"{node.Id}={node.HttpEndpoint.Property(EndpointProperty.Url)}"));

    private ReferenceExpression Join(Func<KvStoreNodeResource, ReferenceExpression> describe)
    {
        var text = new ReferenceExpressionBuilder();
        foreach (var node in Nodes)
        {
            text.Append($"{describe(node)}{(node == Nodes[^1] ? "" : ",")}");
        }

        return text.Build();
    }

    IEnumerable<KeyValuePair<string, ReferenceExpression>> IResourceWithConnectionString.GetConnectionProperties() =>
    [
        new("Host", ReferenceExpression.Create($"{PrimaryEndpoint.Property(EndpointProperty.Host)}")),
        new("Port", ReferenceExpression.Create($"{PrimaryEndpoint.Property(EndpointProperty.Port)}")),
        new("Password", ReferenceExpression.Create($"{PasswordParameter}")),
        new("Uri", UriExpression),
        new("HttpUri", ReferenceExpression.Create($"{HttpEndpoint.Property(EndpointProperty.Url)}")),
    ];
}
