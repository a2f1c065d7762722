using System.Net;
using KvStore.Client;
using KvStore.Node.Configuration;
using KvStore.Node.Replication;

namespace KvStore.Node.Peers;

/// <summary>
/// Asks the cluster that <c>JOIN</c> names to add this node, and retries until the leader has made contact.
/// </summary>
/// <remarks>
/// A node that has data never asks, and a node that has been added does not ask again. Otherwise a node that the
/// operator has removed would add itself back.
/// </remarks>
internal sealed partial class JoinService(
    NodeOptions options,
    Replica replica,
    StatusPublisher status,
    NodeHttpClient http,
    IHostApplicationLifetime lifetime,
    TimeProvider time,
    ILogger<JoinService> logger) : BackgroundService
{
    private static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(15);

    private readonly NodeClient _client = new(new HttpMessageInvoker(http, disposeHandler: false))
    {
        Credentials = options.AdminCredentials,
        StatusTimeout = RequestTimeout,
        OperationTimeout = RequestTimeout,
    };

    private string OwnUrl => options.PeerUrl.GetLeftPart(UriPartial.Authority);

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        // A store that is being rebuilt is empty too, but its node is a member already, or has been removed.
        if (options.JoinUrls.Count == 0 || replica.Health.StoreState != StoreState.Normal)
        {
            return;
        }

        if (status.Current.ClusterId is { } clusterId)
        {
            await Task.WhenAll(options.JoinUrls.Select(url => WarnIfOtherClusterAsync(url, clusterId, stoppingToken)));
            return;
        }

        // The leader dials this node as soon as it has been added.
        var listening = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using var registration = lifetime.ApplicationStarted.Register(listening.SetResult);
        await listening.Task.WaitAsync(stoppingToken);

        HashSet<string> logged = [];
        while (status.Current.ClusterId is null)
        {
            List<string> errors = [];
            foreach (var url in options.JoinUrls)
            {
                if (await RequestAsync(url, stoppingToken) is not { } error)
                {
                    LogAdded(logger, options.NodeId, OwnUrl);
                    status.JoinProblem =
                        $"{options.NodeId} has been added to the cluster, and waits for the "
                        + $"leader to connect to {OwnUrl}. If that address is wrong, remove the member, and start "
                        + "this node with the right one in PEER_URL.";
                    return;
                }

                errors.Add(error);
                if (status.Current.ClusterId is null && logged.Add(error))
                {
                    LogCannotJoin(logger, options.NodeId, error);
                }
            }

            status.JoinProblem =
                $"{options.NodeId} cannot join the cluster yet. {string.Join(' ', errors)}";
            await Task.Delay(RetryInterval, time, stoppingToken);
        }
    }

    [LoggerMessage(4801, LogLevel.Information, "{NodeId} has been added to the cluster with the address {Url}")]
    private static partial void LogAdded(ILogger logger, string nodeId, string url);

    [LoggerMessage(4802, LogLevel.Warning, "{NodeId} cannot join the cluster yet, and keeps trying. {Reason}")]
    private static partial void LogCannotJoin(ILogger logger, string nodeId, string reason);

    [LoggerMessage(4803, LogLevel.Warning,
        "JOIN is ignored: {NodeId} has the data of cluster {ClusterId}, but {Url} belongs to cluster {OtherClusterId}. "
        + "To join that cluster, start this node with an empty DATA_DIR.")]
    private static partial void LogOtherCluster(
        ILogger logger, string nodeId, string clusterId, string url, string otherClusterId);

    // A node that was first started as a single node looks healthy, so nothing else would tell that it has not joined.
    private async Task WarnIfOtherClusterAsync(Uri url, string clusterId, CancellationToken stoppingToken)
    {
        try
        {
            var info = await _client.GetInfoAsync(url, isLoadBalancer: false, stoppingToken);
            var isFormer = status.Current.FormerClusterIds?.Contains(info.ClusterId) == true; // It must not be joined.
            if (info.ClusterId is { } otherClusterId && otherClusterId != clusterId && !isFormer)
            {
                var name = url.GetLeftPart(UriPartial.Authority);
                LogOtherCluster(logger, options.NodeId, clusterId, name, otherClusterId);
            }
        }
        catch (Exception e) when (e is NodeException or OperationCanceledException)
        {
            // JOIN can stay set long after the node that it names is gone.
        }
    }

    // Returns null if this node is a member now, and otherwise a message for the operator.
    private async Task<string?> RequestAsync(Uri url, CancellationToken stoppingToken)
    {
        try
        {
            var member = new MemberBody(options.NodeId, OwnUrl);
            await (options.JoinsAsReadReplica
                ? _client.AddReadReplicaAsync(url, member, stoppingToken)
                : _client.AddMemberAsync(url, member, stoppingToken));
            return null;
        }
        catch (NodeException e)
        {
            var name = url.GetLeftPart(UriPartial.Authority);
            return e.StatusCode switch
            {
                null => e.Message,
                HttpStatusCode.Unauthorized or HttpStatusCode.Forbidden =>
                    $"{name} refused this node's credentials: give it the cluster's CLUSTER_SECRET or, if the cluster "
                    + "has none, its REDIS_PASSWORD.",
                HttpStatusCode.NotFound =>
                    $"{name} cannot add members: check the address in JOIN.",
                _ => $"{name} answered: {e.Message}",
            };
        }
    }
}
