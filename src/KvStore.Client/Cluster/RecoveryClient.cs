namespace KvStore.Client;

/// <summary>Finds the survivors of a lost majority, and carries out a <see cref="RecoveryPlan"/> for them.</summary>
/// <param name="cluster">Has the addresses to start at, and the cluster secret.</param>
public sealed class RecoveryClient(ClusterClient cluster)
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(100);

    // A node reopens its store, and may have to replay a part of its log and to read the backups.
    private static readonly TimeSpan MoveTimeout = TimeSpan.FromMinutes(15);

    private readonly Dictionary<string, Uri> _addresses = [];

    /// <summary>Asks the seeds, and every node that an answer names, what they have.</summary>
    /// <remarks>Unlike a status, this has the nodes of every cluster, so that an earlier recovery shows.</remarks>
    /// <exception cref="NodeException">No seed responded, or a node refused the request.</exception>
    public async Task<SurvivorInfo[]> FindSurvivorsAsync(CancellationToken cancellationToken)
    {
        var tried = cluster.Seeds.ToHashSet();
        var responses = await cluster.PollSeedsAsync(cancellationToken);
        while (responses.Count > 0)
        {
            foreach (var response in responses)
            {
                _addresses.TryAdd(response.Info.Id, response.Address);
            }

            var untried = responses
                .SelectMany(response => response.GetAddresses())
                .Where(node => !_addresses.ContainsKey(node.Id) && tried.Add(node.Address))
                .Select(node => node.Address)
                .ToList();
            responses = await NodeResponse.PollAsync(cluster.Nodes, untried, cancellationToken);
        }

        return await Task.WhenAll(_addresses.Keys.Select(id => GetSurvivorAsync(id, cancellationToken)));
    }

    /// <summary>Asks a survivor how far the backups continue its log.</summary>
    /// <exception cref="NodeException">The survivor cannot read them.</exception>
    public Task<ArchiveInfo> GetArchiveAsync(SurvivorInfo survivor, CancellationToken cancellationToken) =>
        cluster.Nodes.GetArchiveAsync(_addresses[survivor.Id], cancellationToken);

    /// <summary>Moves the survivors to the new cluster, and returns once the source leads it.</summary>
    /// <param name="plan">A plan for the result of <see cref="FindSurvivorsAsync"/>.</param>
    /// <param name="cancellationToken">Stops waiting. A new plan then continues the recovery.</param>
    /// <exception cref="NodeException">A node refused, or did not move in time.</exception>
    public async Task RecoverAsync(RecoveryPlan plan, CancellationToken cancellationToken)
    {
        var sourceAddress = _addresses[plan.Source.Id];
        await MoveAsync(sourceAddress, plan.Request, cancellationToken);
        var source = await cluster.Nodes.GetSurvivorAsync(sourceAddress, cancellationToken);
        foreach (var id in plan.Participants.Select(node => node.Id).Except([source.Id]))
        {
            // Half of an even number of voters elect no leader, but an old leader among them still commits.
            if (!source.HasCommittedEntriesOf(await cluster.Nodes.GetSurvivorAsync(_addresses[id], cancellationToken)))
            {
                throw new NodeException(
                    $"{source.Id} leads the new cluster, but {id} has meanwhile committed writes in the old one. Stop "
                    + $"{id}, start it with an empty DATA_DIR, and repeat the command for any other survivors.");
            }

            await MoveAsync(_addresses[id], plan.Request, cancellationToken);
        }
    }

    // Without a secret, a node that lacks the data has no users to check. To skip it could be to skip committed writes.
    private async Task<SurvivorInfo> GetSurvivorAsync(string id, CancellationToken cancellationToken)
    {
        try
        {
            return await cluster.Nodes.GetSurvivorAsync(_addresses[id], cancellationToken);
        }
        catch (NodeException e) when (e.IsTransient)
        {
            throw new NodeException(
                $"{id} runs, but does not say what it has. {e.Message} If that lasts, stop it, and repeat the command.",
                e);
        }
    }

    // The node's listeners close while it reopens its store.
    private async Task MoveAsync(Uri address, RecoveryBody request, CancellationToken cancellationToken)
    {
        await cluster.Nodes.RecoverAsync(address, request, cancellationToken);
        for (var waited = Stopwatch.StartNew(); waited.Elapsed < MoveTimeout;)
        {
            await Task.Delay(PollInterval, cancellationToken);
            if (await NodeResponse.PollAsync(cluster.Nodes, [address], cancellationToken) is not [var node])
            {
                continue;
            }

            if (node.Info.ClusterId != request.NewClusterId)
            {
                await ThrowIfFailedAsync(address, cancellationToken);
            }
            else if (node.LeaderId is not null || node.Info.Id != request.Source)
            {
                return;
            }
        }

        throw new NodeException(
            $"The node at {address} has not moved to the new cluster. It may still be reading the backups. See its "
            + "log, and repeat the command once the node has finished.");
    }

    private async Task ThrowIfFailedAsync(Uri address, CancellationToken cancellationToken)
    {
        SurvivorInfo node;
        try
        {
            node = await cluster.Nodes.GetSurvivorAsync(address, cancellationToken);
        }
        catch (NodeException e) when (e.IsTransient)
        {
            return; // It has begun to reopen its store.
        }

        if (node.RecoveryFailure is { } failure)
        {
            throw new NodeException(
                $"{node.Id} has not been recovered, because it cannot catch up with the backups. {failure} Repeat the "
                + $"command, or add --ignore-backups to give up the writes after entry {node.LastIndex}.");
        }
    }
}
