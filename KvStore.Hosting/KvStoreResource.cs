namespace Aspire.Hosting.ApplicationModel;

/// <summary>
/// A KvStore cluster: nodes that replicate the same data and elect a leader. Redis clients connect to all nodes and
/// send writes to the leader. Arguments, environment variables and a certificate set on this resource apply to every
/// node.
/// </summary>
public sealed class KvStoreResource
    : Resource, IResourceWithConnectionString, IResourceWithArgs, IResourceWithEnvironment, IResourceWithWaitSupport
{
    internal KvStoreResource(string name, string prefix)
        : base(name)
    {
        Prefix = prefix;
    }

    /// <summary>The nodes. The first is the preferred leader, which takes over whenever it is available.</summary>
    public IReadOnlyList<KvStoreNodeResource> Nodes => MutableNodes;

    /// <summary>The cluster page: the web UI that shows the state of the nodes.</summary>
    public KvStorePageResource Page { get; internal set; } = null!;

    /// <summary>The password for Redis clients.</summary>
    public required ParameterResource PasswordParameter { get; init; }

    /// <summary>The cluster secret, which authenticates peers and admin requests.</summary>
    public required ParameterResource SecretParameter { get; init; }

    /// <summary>The first node's Redis endpoint.</summary>
    public EndpointReference PrimaryEndpoint => Nodes[0].RedisEndpoint;

    /// <summary>The first node's HTTP endpoint.</summary>
    public EndpointReference HttpEndpoint => Nodes[0].HttpEndpoint;

    /// <summary>
    /// The first node's URI, for clients that accept only one address: <c>redis://:password@host:port</c>. The scheme
    /// is <c>rediss</c> if TLS is enabled.
    /// </summary>
    public ReferenceExpression UriExpression
    {
        get
        {
            var scheme = PrimaryEndpoint.Property(EndpointProperty.Scheme);
            var address = PrimaryEndpoint.Property(EndpointProperty.HostAndPort);
            return ReferenceExpression.Create($"{scheme}://:{PasswordParameter:uri}@{address}");
        }
    }

    /// <summary>
    /// A StackExchange.Redis connection string that lists all nodes: <c>host:port,host:port,password=…</c>, followed
    /// by <c>ssl=true</c> if TLS is enabled.
    /// </summary>
    public ReferenceExpression ConnectionStringExpression
    {
        get
        {
            var addresses = JoinNodes(
                node => ReferenceExpression.Create($"{node.RedisEndpoint.Property(EndpointProperty.HostAndPort)}"));
            var tls = PrimaryEndpoint.GetTlsValue(ReferenceExpression.Create($",ssl=true"), ReferenceExpression.Empty);
            return ReferenceExpression.Create($"{addresses},password={PasswordParameter}{tls}");
        }
    }

    /// <summary>The list behind <see cref="Nodes"/>, which changes while the application model is built.</summary>
    internal List<KvStoreNodeResource> MutableNodes { get; } = [];

    /// <summary>The prefix of the resource names of the nodes, the page and the generated secrets.</summary>
    internal string Prefix { get; }

    /// <summary>The quorum passed to <c>WithWriteQuorum</c>, or 0 if that method was not called.</summary>
    internal int WriteQuorum { get; set; }

    /// <summary>The directory that contains each node's data directory in run mode.</summary>
    internal string DataPath { get; set; } = Path.Combine(Path.GetTempPath(), $"kvstore-{Path.GetRandomFileName()}");

    /// <summary>Whether <see cref="DataPath"/> is deleted when the application stops.</summary>
    internal bool IsDataTemporary { get; set; } = true;

    /// <summary>The value of the <c>NODES</c> setting.</summary>
    internal ReferenceExpression NodesExpression =>
        JoinNodes(node => ReferenceExpression.Create($"{node.Id}={node.HttpEndpoint.Property(EndpointProperty.Url)}"));

    IEnumerable<KeyValuePair<string, ReferenceExpression>> IResourceWithConnectionString.GetConnectionProperties() =>
    [
        new("Host", ReferenceExpression.Create($"{PrimaryEndpoint.Property(EndpointProperty.Host)}")),
        new("Port", ReferenceExpression.Create($"{PrimaryEndpoint.Property(EndpointProperty.Port)}")),
        new("Password", ReferenceExpression.Create($"{PasswordParameter}")),
        new("Uri", UriExpression),
        new("HttpUri", ReferenceExpression.Create($"{HttpEndpoint.Property(EndpointProperty.Url)}")),
    ];

    // Builds a comma-separated list with one item per node.
    private ReferenceExpression JoinNodes(Func<KvStoreNodeResource, ReferenceExpression> format)
    {
        var list = new ReferenceExpressionBuilder();
        foreach (var node in Nodes)
        {
            var separator = node == Nodes[^1] ? "" : ",";
            list.Append($"{format(node)}{separator}");
        }

        return list.Build();
    }
}
