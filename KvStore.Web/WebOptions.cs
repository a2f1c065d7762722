using System.Security.Cryptography;
using KvStore.ServiceDefaults.Configuration;
using KvStore.Web.Cluster;

namespace KvStore.Web;

/// <summary>What the environment says of the page and its cluster, read and checked once.</summary>
/// <param name="Nodes">All nodes, as <c>NODES</c> of a node has them. Any of them may lead.</param>
/// <param name="ClusterSecret">What administers a node; null when the cluster has none.</param>
/// <param name="Certificates">What the page trusts, and shows the nodes; null when nobody has said.</param>
/// <param name="Token">What a browser must bring to be let in.</param>
/// <param name="IsTokenGiven">Whether somebody has set the token, so that it needs not be printed.</param>
/// <param name="AspireDashboard">Where a browser finds Aspire's dashboard; null for no links to it.</param>
internal sealed record WebOptions(
    IReadOnlyList<NodeView> Nodes,
    string? ClusterSecret,
    Certificates? Certificates,
    string Token,
    bool IsTokenGiven,
    Uri? AspireDashboard)
{
    private const int TokenLengthMin = 8;

    /// <exception cref="Microsoft.Extensions.Options.OptionsValidationException">
    /// One message per variable that is wrong.
    /// </exception>
    public static WebOptions Read(IConfiguration configuration)
    {
        var variables = new SettingsReader(configuration);
        var nodes = variables.GetNodes()
            .Select((node, index) => new NodeView(index, node.Id, node.Address, Error: "It was not asked yet."));
        var token = variables.GetString("WEB_TOKEN");
        if (token is { Length: < TokenLengthMin })
        {
            variables.AddError("WEB_TOKEN", $"a secret of {TokenLengthMin} characters or more");
        }

        var options = new WebOptions(
            [.. nodes],
            variables.GetClusterSecret(),
            Certificates.FromEnvironment(variables, TimeProvider.System),
            token ?? RandomNumberGenerator.GetHexString(32),
            token is not null,
            variables.GetHttpUrl("ASPIRE_DASHBOARD_URL"));
        variables.ThrowIfInvalid();
        return options;
    }
}
