using System.Net.Http.Headers;
using Aspire.Hosting.ApplicationModel;
using KvStore.Client;

namespace KvStore.Hosting;

/// <summary>Connects the clients of KvStore.Client to the endpoints and the secret that Aspire has allocated.</summary>
internal static class ClusterAccess
{
    private static readonly HttpMessageInvoker Http =
        new(NodeClient.CreateHandler(certificates: null).WithReadRetries());

    // Tracing is off, or the dashboard would list a trace for every health check.
    private static readonly NodeClient StatusClient = new(Http) { SuppressesTracing = true };

    /// <summary>Creates a client that has the cluster secret, and starts at every known member.</summary>
    internal static async Task<ClusterClient> CreateClientAsync(
        this KvStoreResource cluster, CancellationToken cancellationToken)
    {
        var secret = await cluster.SecretParameter.GetValueAsync(cancellationToken);
        var nodes = new NodeClient(Http)
        {
            Credentials = new AuthenticationHeaderValue("Bearer", secret),
            OperationTimeout = TimeSpan.FromSeconds(30),
            SuppressesTracing = true,
        };
        Uri[] seeds = [.. GetAddresses(cluster.AllNodes), .. GetOtherAddresses(cluster, cluster.Status.Members)];
        return new ClusterClient(nodes, seeds) { WaitsForStartup = true };
    }

    /// <summary>Returns an endpoint's URL, waiting until its port is allocated.</summary>
    internal static async Task<Uri> GetUrlAsync(this EndpointReference endpoint, CancellationToken cancellationToken) =>
        new((await endpoint.GetValueAsync(cancellationToken))!);

    /// <summary>Gets the status of the AppHost's nodes, and of the members that were started in another way.</summary>
    internal static async Task<ClusterStatus> PollAsync(
        this KvStoreResource cluster, CancellationToken cancellationToken)
    {
        var known = cluster.Status.Members.ToList();
        var ownNodes = await PollAsync(GetAddresses(cluster.AllNodes), cancellationToken);
        var members = GetMembers(ownNodes).UnionBy(known, member => member.Id);
        var otherNodes = await PollAsync(GetOtherAddresses(cluster, members), cancellationToken);
        NodeResponse[] responses = [.. ownNodes, .. otherNodes];
        return ClusterStatus.Create(GetMembers(responses), responses);

        // A follower's list can be out of date, so it is used only for want of any other.
        IReadOnlyList<MemberInfo> GetMembers(IEnumerable<NodeResponse> nodes)
        {
            var sources = nodes.Where(node => node.IsLeader || (known.Count == 0 && node.Info.ClusterId is not null));
            return NodeResponse.FindBestInformed(sources)?.Info.Members ?? known;
        }
    }

    /// <summary>Returns what is wrong and what to do, or null if all members are up and well.</summary>
    internal static string? GetAdvice(this ClusterStatus status)
    {
        var down = status.Nodes.Where(node => node.Status is null).Select(node => node.Id).ToList();
        return status.GetProblems().FirstOrDefault() ?? (down.Count == 0 ? null : $"Start {string.Join(", ", down)}.");
    }

    /// <summary>Gets the status of one node, or null if the node is unreachable.</summary>
    internal static async Task<ReplicationInfo?> PollAsync(
        this KvStoreNodeResource node, CancellationToken cancellationToken) =>
        await PollAsync(GetAddresses([node]), cancellationToken) is [var response] ? response.Info : null;

    private static Task<IReadOnlyList<NodeResponse>> PollAsync(
        IEnumerable<Uri> addresses, CancellationToken cancellationToken) =>
        NodeResponse.PollAsync(StatusClient, addresses, cancellationToken);

    // A node whose port is not allocated yet has not started.
    private static IEnumerable<Uri> GetAddresses(IEnumerable<KvStoreNodeResource> nodes) => nodes
        .Select(node => node.HttpEndpoint)
        .Where(endpoint => endpoint.IsAllocated)
        .Select(endpoint => new Uri(endpoint.Url));

    private static IEnumerable<Uri> GetOtherAddresses(KvStoreResource cluster, IEnumerable<MemberInfo> members) =>
        members
            .Where(member => cluster.AllNodes.All(node => node.Id != member.Id))
            .Select(member => NodeAddress.ParseUrl(member.Url))
            .OfType<Uri>();
}
