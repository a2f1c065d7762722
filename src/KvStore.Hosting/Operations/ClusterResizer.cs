using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using KvStore.Client;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace KvStore.Hosting;

/// <summary>
/// Changes the members of a cluster whose data was written with another number of followers, once per run. It adds the
/// nodes that are new, removes the surplus ones, and then sets the write quorum that a new cluster would have.
/// </summary>
/// <remarks>
/// This class decides which nodes are new and which are surplus, and a <see cref="MembershipReconciler"/> makes the
/// changes. A node that an operator has removed has data, and is therefore not added back. A read replica adds itself,
/// and a surplus one is removed without being started, because no quorum needs it.
/// </remarks>
internal sealed class ClusterResizer(KvStoreResource cluster, IServiceProvider services) : BackgroundService
{
    private static readonly TimeSpan StepInterval = TimeSpan.FromMilliseconds(500);

    private readonly ILogger _logger = services.GetRequiredService<ILogger<DistributedApplication>>();
    private readonly List<KvStoreNodeResource> _surplusNodes = [.. cluster.AllNodes.Except(cluster.Nodes)];
    private bool _mustSetWriteQuorum; // Outlives a failed attempt that has already changed the members.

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
            catch (Exception e) when (
                e is NodeException or DistributedApplicationException or IOException or UnauthorizedAccessException)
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
    private static bool HasOwnUrl(MemberInfo member) =>
        member.Url?.TrimEnd('/') == KvStoreNodeResource.GetPeerUrl(member.Id);

    private static bool IsOwn(MemberInfo member) => HasOwnUrl(member)
        && Enumerable.Range(0, NodeAddress.MaxCount).Select(KvStoreNodeResource.GetId).Contains(member.Id);

    // An operator may have demoted one of the AppHost's voters.
    private static bool IsBecomingVoter(MemberInfo member) =>
        IsOwn(member) && member.Role != MemberInfo.Voter && !member.IsReadReplica;

    private static string? SetDataAside(string directory)
    {
        if (!Directory.Exists(directory))
        {
            return null;
        }

        var path =
            string.Create(CultureInfo.InvariantCulture, $"{directory}.removed-{DateTime.UtcNow:yyyyMMdd-HHmmss}");
        Directory.Move(directory, path);
        return path;
    }

    // A surplus node whose directory was deleted is not started, and would count as a failed member for ever.
    private bool IsSurplus(MemberInfo member) =>
        cluster.Nodes.All(node => node.Id != member.Id)
        && (IsOwn(member) || _surplusNodes.Exists(node => node.Id == member.Id));

    // Makes the changes that are known to be needed, and returns whether the cluster has its final size.
    private async Task<bool> StepAsync(CancellationToken cancellationToken)
    {
        var status = await cluster.PollAsync(cancellationToken);
        if (status.Leader?.Status is not { WriteQuorum: not null })
        {
            return false;
        }

        await RemoveSurplusReplicasAsync(status, cancellationToken);

        // A candidate that has not answered yet may be new or removed.
        var candidates = cluster.Nodes.Except(cluster.ReadReplicas).Select(node => node.Id)
            .Where(id => status.IsNonMember(id) && !status.IsRemoved(id))
            .ToList();
        var newIds = candidates.FindAll(id => status.NonMembers.Any(node => node.Id == id));

        // A member that does not vote is left from a run that ended before it had set the write quorum.
        _mustSetWriteQuorum |= newIds.Count > 0
            || status.Members.Any(member => IsSurplus(member) || IsBecomingVoter(member));
        if (_mustSetWriteQuorum || _surplusNodes.Count > 0)
        {
            var client = await cluster.CreateClientAsync(cancellationToken);
            client.OnWaiting = Log;
            var goal = await CreateGoalAsync(status, newIds, cancellationToken);
            await new MembershipReconciler(client, Log).ReconcileAsync(goal, cancellationToken);
            _mustSetWriteQuorum = false;
        }

        while (_surplusNodes is [.., var node])
        {
            await StopAndSetDataAsideAsync(node, cancellationToken);
            _surplusNodes.Remove(node);
        }

        return newIds.Count == candidates.Count;

        void Log(string step) => _logger.LogInformation("Resizing {Cluster}: {Step}", cluster.Name, step);
    }

    private async Task RemoveSurplusReplicasAsync(ClusterStatus status, CancellationToken cancellationToken)
    {
        foreach (var index in Enumerable.Range(0, NodeAddress.MaxCount).Skip(cluster.ReadReplicas.Count))
        {
            var id = KvStoreNodeResource.GetReplicaId(index);
            if (status.Members.Any(member => member.Id == id && HasOwnUrl(member)))
            {
                var client = await cluster.CreateClientAsync(cancellationToken);
                await client.RemoveMemberAsync(id, cancellationToken);
            }

            // Without its directory it is new if it ever starts again, and so adds itself.
            LogRemoval(id, SetDataAside(Path.Combine(cluster.DataPath, id)));
        }
    }

    // The goal lists only the nodes that are not voters yet, so that it cannot undo an operator's removal of a voter.
    private async Task<MembershipGoal> CreateGoalAsync(
        ClusterStatus status, List<string> newIds, CancellationToken cancellationToken)
    {
        var staying = status.Members.Where(member => member.Role != MemberInfo.Leaving && !IsSurplus(member)).ToList();
        var newVoters = staying
            .Where(IsBecomingVoter)
            .Select(member => member.Id)
            .Concat(newIds)
            .Select(id => new NodeAddress(id, new Uri(KvStoreNodeResource.GetPeerUrl(id))))
            .ToList();
        var goal = new MembershipGoal(newVoters, IsSurplus, WriteQuorum: null);
        if (!_mustSetWriteQuorum)
        {
            return goal;
        }

        var followers = staying.Count(member => member.Role == MemberInfo.Voter) + newVoters.Count - 1;
        return await GetConfiguredWriteQuorumAsync(cancellationToken) is { } writeQuorum
            ? goal with { WriteQuorum = Math.Min(writeQuorum, followers) }
            : goal with { UsesDefaultWriteQuorum = true };
    }

    // Without its directory, the node is not started in the next run, and is new if the cluster grows again.
    private async Task StopAndSetDataAsideAsync(KvStoreNodeResource node, CancellationToken cancellationToken)
    {
        var notifications = services.GetRequiredService<ResourceNotificationService>();
        await services.GetRequiredService<ResourceCommandService>()
            .ExecuteCommandAsync(node, KnownResourceCommands.StopCommand, cancellationToken);
        await notifications.WaitForResourceAsync(node.Name, KnownResourceStates.TerminalStates, cancellationToken);
        LogRemoval(node.Id, SetDataAside(node.DataPath));
        await notifications.PublishUpdateAsync(node, snapshot => snapshot with { IsHidden = true });
    }

    private void LogRemoval(string id, string? path)
    {
        if (path is not null)
        {
            _logger.LogInformation(
                "Removed {Node} from {Cluster}. Its copy of the data is no longer needed, and is now in {Path}",
                id,
                cluster.Name,
                path);
        }
    }

    // WithWriteQuorum and WithEnvironment can both set the variable, the latter also to a parameter.
    private async Task<int?> GetConfiguredWriteQuorumAsync(CancellationToken cancellationToken)
    {
        var context = new EnvironmentCallbackContext(
            services.GetRequiredService<DistributedApplicationExecutionContext>(),
            cluster,
            cancellationToken: cancellationToken);
        foreach (var annotation in cluster.Root.Annotations.OfType<EnvironmentCallbackAnnotation>())
        {
            await annotation.Callback(context);
        }

        var value = context.EnvironmentVariables.GetValueOrDefault("WRITE_QUORUM");
        var text = value is IValueProvider provider ? await provider.GetValueAsync(cancellationToken) : $"{value}";
        return int.TryParse(text, CultureInfo.InvariantCulture, out var quorum) ? quorum : null;
    }
}
