using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace KvStore.Hosting;

/// <summary>
/// Changes the members of a cluster whose data was written with another number of followers, once per run. It adds the
/// nodes that are new, removes the surplus ones, and then sets the write quorum that a new cluster would have.
/// </summary>
/// <remarks>
/// Each step is chosen from the cluster's current status, so the next run continues an interrupted change. A node that
/// an operator has removed has data, and is therefore not added back.
/// </remarks>
internal sealed class ClusterResizer(KvStoreResource cluster, IServiceProvider services) : BackgroundService
{
    private const int DefaultWriteQuorum = 3;

    private static readonly TimeSpan StepInterval = TimeSpan.FromMilliseconds(500);

    private readonly ILogger _logger = services.GetRequiredService<ILogger<DistributedApplication>>();
    private readonly List<KvStoreNodeResource> _surplusNodes = [.. cluster.AllNodes.Except(cluster.Nodes)];
    private bool _hasChangedMembers;

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        if (cluster.IsDataTemporary)
        {
            return;
        }

        string? lastError = null;
        using var timer = new PeriodicTimer(StepInterval);
        while (await timer.WaitForNextTickAsync(stoppingToken))
        {
            try
            {
                if (await StepAsync(stoppingToken))
                {
                    return;
                }
            }
            catch (Exception e)
                when (e is DistributedApplicationException or IOException or UnauthorizedAccessException)
            {
                if (e.Message != lastError)
                {
                    lastError = e.Message;
                    _logger.LogWarning("Resizing {Cluster} will be retried: {Reason}", cluster.Name, e.Message);
                }
            }
        }
    }

    // A member that was started by hand has a real address instead of a service discovery name.
    private static bool IsOwn(NodeStatus.Member member) =>
        member.Url?.TrimEnd('/') == KvStoreNodeResource.GetPeerUrl(member.Id)
        && Enumerable.Range(0, KvStoreResource.MaxFollowers + 1).Select(KvStoreNodeResource.GetId).Contains(member.Id);

    // Makes at most one change, and returns whether the cluster has its final size.
    private async Task<bool> StepAsync(CancellationToken cancellationToken)
    {
        var status = await ClusterClient.GetStatusAsync(cluster, cancellationToken);
        if (status.Leader is not { WriteQuorum: { } writeQuorum })
        {
            return false;
        }

        // The previous run has ended before the node was promoted, and so before it set the write quorum.
        _hasChangedMembers |= status.Members.Any(member => member.Role != "voter" && IsOwn(member));

        var candidates = cluster.Nodes
            .Where(node => status.IsNonMember(node.Id) && !status.IsRemoved(node.Id))
            .ToList();
        if (candidates.Find(node => status.FindNode(node.Id) is not null) is { } newNode)
        {
            _hasChangedMembers = true;
            await ClusterClient.AddMemberAsync(newNode, cancellationToken);
            _logger.LogInformation("Added {Node} to {Cluster}.", newNode.Id, cluster.Name);
            return false;
        }

        // A surplus node whose directory was deleted is not started, and would count as a failed member for ever.
        var deleted = status.Members.FirstOrDefault(
            member => IsOwn(member) && cluster.AllNodes.All(node => node.Id != member.Id));
        if (deleted is not null)
        {
            await RemoveAsync(deleted.Id, status, writeQuorum, cancellationToken);
            _logger.LogInformation("Removed {Node}, which has no data, from {Cluster}.", deleted.Id, cluster.Name);
            return false;
        }

        if (_surplusNodes is [.., var surplusNode])
        {
            await RetireAsync(surplusNode, status, writeQuorum, cancellationToken);
            return false;
        }

        // The remaining candidates have not answered yet, so they may be new or removed.
        if (candidates.Count > 0 || (_hasChangedMembers && status.Members.Any(member => member.Role != "voter")))
        {
            return false;
        }

        if (_hasChangedMembers && status.Members.Count > 1)
        {
            var configured = await GetConfiguredWriteQuorumAsync(cancellationToken);
            await SetWriteQuorumAsync(Math.Min(configured, status.Members.Count - 1), cancellationToken);
        }

        return true;
    }

    private async Task RemoveAsync(
        string id, ClusterStatus status, int writeQuorum, CancellationToken cancellationToken)
    {
        _hasChangedMembers = true;

        // The cluster refuses a removal that leaves fewer followers than W, except that of the last follower.
        var remainingFollowers = Math.Max(1, status.Members.Count(member => member.Role == "voter") - 2);
        if (writeQuorum > remainingFollowers)
        {
            await SetWriteQuorumAsync(remainingFollowers, cancellationToken);
        }

        await ClusterClient.RemoveMemberAsync(cluster, id, cancellationToken);
    }

    private async Task RetireAsync(
        KvStoreNodeResource node, ClusterStatus status, int writeQuorum, CancellationToken cancellationToken)
    {
        if (!status.IsNonMember(node.Id))
        {
            await RemoveAsync(node.Id, status, writeQuorum, cancellationToken);
        }

        // The node may be needed for a quorum until the configuration without it is committed.
        var members = await ClusterClient.SendToLeaderAsync(
            cluster, HttpMethod.Get, "/admin/members", body: null, cancellationToken);
        if (!members.GetProperty("changing").GetBoolean())
        {
            await StopAndSetDataAsideAsync(node, cancellationToken);
            _surplusNodes.Remove(node);
        }
    }

    // Without its directory, the node is not started in the next run, and is new if the cluster grows again.
    private async Task StopAndSetDataAsideAsync(KvStoreNodeResource node, CancellationToken cancellationToken)
    {
        var notifications = services.GetRequiredService<ResourceNotificationService>();
        await services.GetRequiredService<ResourceCommandService>()
            .ExecuteCommandAsync(node, KnownResourceCommands.StopCommand, cancellationToken);
        await notifications.WaitForResourceAsync(node.Name, KnownResourceStates.TerminalStates, cancellationToken);
        if (Directory.Exists(node.DataPath))
        {
            var path = string.Create(
                CultureInfo.InvariantCulture, $"{node.DataPath}.removed-{DateTime.UtcNow:yyyyMMdd-HHmmss}");
            Directory.Move(node.DataPath, path);
            _logger.LogInformation(
                "Removed {Node} from {Cluster}. Its copy of the data is no longer needed, and is now in {Path}",
                node.Id,
                cluster.Name,
                path);
        }

        await notifications.PublishUpdateAsync(node, snapshot => snapshot with { IsHidden = true });
    }

    private async Task SetWriteQuorumAsync(int quorum, CancellationToken cancellationToken) =>
        await ClusterClient.SendToLeaderAsync(
            cluster, HttpMethod.Post, "/config/quorum", new { quorum }, cancellationToken);

    // WithWriteQuorum and WithEnvironment can both set the variable, the latter also to a parameter.
    private async Task<int> GetConfiguredWriteQuorumAsync(CancellationToken cancellationToken)
    {
        var context = new EnvironmentCallbackContext(
            services.GetRequiredService<DistributedApplicationExecutionContext>(),
            cluster,
            cancellationToken: cancellationToken);
        foreach (var annotation in cluster.Annotations.OfType<EnvironmentCallbackAnnotation>())
        {
            await annotation.Callback(context);
        }

        var value = context.EnvironmentVariables.GetValueOrDefault("WRITE_QUORUM");
        var text = value is IValueProvider provider ? await provider.GetValueAsync(cancellationToken) : $"{value}";
        return int.TryParse(text, CultureInfo.InvariantCulture, out var quorum) ? quorum : DefaultWriteQuorum;
    }
}
