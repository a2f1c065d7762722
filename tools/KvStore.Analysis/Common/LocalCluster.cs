using System.Net;
using System.Net.NetworkInformation;
using KvStore.Client;

namespace KvStore.Analysis.Common;

/// <summary>
/// A store that runs on this machine for one run: a leader and any followers, which write to disk before they
/// acknowledge. Disposing the cluster kills its processes and deletes their data.
/// </summary>
public abstract class LocalCluster(string name, int followers) : IDisposable
{
    private static readonly TimeSpan WaitTimeout = TimeSpan.FromSeconds(120);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(20);

    // Starts below the ephemeral range that the operating system uses for outgoing connections.
    private static int _nextPort = Random.Shared.Next(20_000, 30_000);

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("kvstore-analysis-");
    private readonly List<ServerProcess> _processes = [];
    private readonly List<IPEndPoint> _nodes = [.. AllocateEndPoints(followers + 1)];

    /// <summary>The store's name in the results.</summary>
    public string Name => name;

    /// <summary>The cluster that holds the data: this one, unless it is only a proxy.</summary>
    public virtual LocalCluster Store => this;

    /// <summary>How many followers must acknowledge a write. Together with the leader they form a majority.</summary>
    public int WriteQuorum => (followers + 1) / 2;

    /// <summary>The client endpoint of each live node, leader first.</summary>
    public IReadOnlyList<IPEndPoint> Nodes => _nodes;

    /// <summary>The endpoint at which the leader serves Redis clients, if the store does.</summary>
    public virtual IPEndPoint RedisEndPoint => Nodes[0];

    /// <summary>The process of each live node, leader first.</summary>
    public IReadOnlyList<ServerProcess> Processes => _processes;

    /// <summary>The number of nodes with which the cluster starts. Any further node is a spare.</summary>
    protected int InitialNodeCount => followers + 1;

    /// <summary>Starts the nodes and waits until every follower has caught up.</summary>
    public async Task StartAsync(CancellationToken cancellationToken)
    {
        for (var index = 0; index < Nodes.Count; index++)
        {
            _processes.Add(StartNode(index, GetNodeDirectory(index)));
        }

        await WaitUntilAsync(IsSynchronizedAsync, "the cluster did not start", cancellationToken);
    }

    /// <summary>Waits until every follower has caught up.</summary>
    public Task WaitForFollowersAsync(CancellationToken cancellationToken) =>
        WaitUntilAsync(IsSynchronizedAsync, "the followers did not catch up", cancellationToken);

    /// <summary>Kills the last follower, runs <paramref name="write"/>, and restarts the follower.</summary>
    /// <returns>The time from the restart until the follower has caught up.</returns>
    public async Task<TimeSpan> MeasureCatchUpAsync(Action write, CancellationToken cancellationToken)
    {
        var index = _nodes.Count - 1;
        var endPoint = _nodes[index];
        KillLastFollower();
        write();

        _nodes.Add(endPoint);
        var start = Stopwatch.GetTimestamp();
        _processes.Add(StartNode(index, GetNodeDirectory(index)));
        await WaitUntilAsync(IsSynchronizedAsync, "the follower did not catch up", cancellationToken);
        return Stopwatch.GetElapsedTime(start);
    }

    /// <summary>Starts an empty node that is not a member yet, as the last of <see cref="Nodes"/>.</summary>
    /// <returns>The node's client endpoint.</returns>
    public IPEndPoint StartSpareNode()
    {
        var index = _nodes.Count;
        var directory = GetNodeDirectory(index);
        if (Directory.Exists(directory))
        {
            Directory.Delete(directory, recursive: true);
        }

        _nodes.Add(AllocateEndPoints(1)[0]);
        _processes.Add(StartNode(index, directory));
        return _nodes[index];
    }

    /// <summary>Kills the last follower and removes it from <see cref="Nodes"/> and <see cref="Processes"/>.</summary>
    public void KillLastFollower()
    {
        _processes[^1].Dispose();
        _processes.RemoveAt(_processes.Count - 1);
        _nodes.RemoveAt(_nodes.Count - 1);
    }

    /// <summary>Waits until all live nodes hold identical data.</summary>
    /// <returns>The digest of that data.</returns>
    public async Task<string> WaitForConvergenceAsync(CancellationToken cancellationToken)
    {
        string[] digests = [];
        await WaitUntilAsync(HasConvergedAsync, "the nodes did not converge", cancellationToken);
        return digests[0];

        async Task<bool> HasConvergedAsync(CancellationToken token)
        {
            digests = await Task.WhenAll(Nodes.Select(node => GetDigestAsync(node, token)));
            return digests.Distinct().Count() == 1;
        }
    }

    /// <summary>Returns what a node has allocated on a garbage-collected heap, or null if that is unknown.</summary>
    public virtual Task<double?> GetAllocatedBytesAsync(IPEndPoint node, CancellationToken cancellationToken) =>
        Task.FromResult<double?>(null);

    /// <summary>Polls a condition. A connection error counts as false.</summary>
    /// <param name="failure">What went wrong if the condition stays false, for the error message.</param>
    /// <exception cref="AnalysisException">The wait timed out, or a node has exited.</exception>
    public async Task WaitUntilAsync(
        Func<CancellationToken, Task<bool>> condition, string failure, CancellationToken cancellationToken)
    {
        using var timeout = new CancellationTokenSource(WaitTimeout);
        while (true)
        {
            try
            {
                if (await condition(cancellationToken))
                {
                    return;
                }
            }
            catch (Exception e) when (e is AnalysisException or NodeException || NodeClient.IsNetworkFailure(e))
            {
                // A server that is still starting refuses connections.
            }

            _processes.ForEach(process => process.ThrowIfExited());
            if (timeout.IsCancellationRequested)
            {
                throw new AnalysisException($"{Name}: {failure} within {WaitTimeout.TotalSeconds:0} s.");
            }

            await Task.Delay(PollInterval, cancellationToken);
        }
    }

    public void Dispose()
    {
        _processes.ForEach(process => process.Dispose());
        _directory.Delete(recursive: true);
        GC.SuppressFinalize(this);
    }

    /// <summary>Returns loopback endpoints whose ports are free. No port is returned twice.</summary>
    public static IPEndPoint[] AllocateEndPoints(int count)
    {
        var listeners = IPGlobalProperties.GetIPGlobalProperties().GetActiveTcpListeners();
        var usedPorts = listeners.Select(listener => listener.Port);
        int[] ports = [.. Enumerable.Range(_nextPort, 1000).Except(usedPorts).Take(count)];
        _nextPort = ports[^1] + 1;
        return [.. ports.Select(port => new IPEndPoint(IPAddress.Loopback, port))];
    }

    /// <summary>Starts the node at <paramref name="index"/> in <see cref="Nodes"/>.</summary>
    protected abstract ServerProcess StartNode(int index, string directory);

    /// <summary>Returns whether the first node is the leader and every follower has caught up.</summary>
    protected abstract Task<bool> IsSynchronizedAsync(CancellationToken cancellationToken);

    /// <summary>Returns a digest of a node's data. A cluster of one process needs none.</summary>
    protected virtual Task<string> GetDigestAsync(IPEndPoint node, CancellationToken cancellationToken) =>
        Task.FromResult("");

    private string GetNodeDirectory(int index) => Path.Combine(_directory.FullName, $"{index}");
}
