using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;

namespace KvStore.Analysis.Common;

/// <summary>
/// A store on this machine, started for one run, with data in a temporary folder that goes with it: a leader and its
/// followers, which fsync a write before they confirm it.
/// </summary>
internal abstract class LocalCluster(string name, int followers) : IDisposable
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(120);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(50);

    // Below those that systems give to outgoing connections.
    private static int _nextPort = Random.Shared.Next(20_000, 30_000);

    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kvstore-analysis-");
    private readonly List<ServerProcess> _processes = [];
    private readonly List<IPEndPoint> _nodes = [.. TakePorts(followers + 1)];

    public string Name => name;

    /// <summary>
    /// How many followers confirm a write before it is answered. With the leader they are a majority.
    /// </summary>
    public int WriteQuorum => (followers + 1) / 2;

    /// <summary>Where its nodes listen, the leader first.</summary>
    public IReadOnlyList<IPEndPoint> Nodes => _nodes;

    public IReadOnlyList<ServerProcess> Processes => _processes;

    /// <summary>Starts the nodes, and returns when every follower is in step.</summary>
    public async Task StartAsync(CancellationToken cancellationToken)
    {
        for (var i = 0; i < Nodes.Count; i++)
        {
            _processes.Add(StartNode(i, FolderOf(i)));
        }

        await UntilAsync(() => IsInStepAsync(cancellationToken), "does not start", cancellationToken);
    }

    /// <summary>Kills the last follower, and starts it again when others have written.</summary>
    /// <returns>How long after its start it has everything.</returns>
    public async Task<TimeSpan> CatchUpAsync(Action write, CancellationToken cancellationToken)
    {
        var number = _nodes.Count - 1;
        var node = _nodes[^1];
        KillFollower();
        write();
        _nodes.Add(node);
        var start = Stopwatch.GetTimestamp();
        _processes.Add(StartNode(number, FolderOf(number)));
        await UntilAsync(
            () => IsInStepAsync(cancellationToken), "has a follower that does not catch up", cancellationToken);
        return Stopwatch.GetElapsedTime(start);
    }

    /// <summary>Kills the last follower, which counts no more.</summary>
    public void KillFollower()
    {
        _processes[^1].Dispose();
        _processes.RemoveAt(_processes.Count - 1);
        _nodes.RemoveAt(_nodes.Count - 1);
    }

    /// <summary>Waits until all nodes hold the same.</summary>
    /// <returns>What they hold, in a few words.</returns>
    public async Task<string> CompareAsync(CancellationToken cancellationToken)
    {
        string[] digests = [];
        await UntilAsync(
            async () =>
                (digests = await Task.WhenAll(Nodes.Select(node => DigestAsync(node, cancellationToken))))
                    .Distinct()
                    .Count() == 1,
            "has nodes that differ",
            cancellationToken);
        return digests[0];
    }

    public void Dispose()
    {
        _processes.ForEach(process => process.Dispose());
        _folder.Delete(recursive: true);
    }

    protected abstract ServerProcess StartNode(int number, string folder);

    /// <summary>Whether the leader leads and every follower has what it has.</summary>
    protected abstract Task<bool> IsInStepAsync(CancellationToken cancellationToken);

    /// <summary>What a node holds: equal texts mean equal data.</summary>
    protected abstract Task<string> DigestAsync(IPEndPoint node, CancellationToken cancellationToken);

    /// <summary>Ports where nobody listens, each given once.</summary>
    protected static IPEndPoint[] TakePorts(int count)
    {
        var used = IPGlobalProperties.GetIPGlobalProperties().GetActiveTcpListeners().Select(listener => listener.Port);
        int[] ports = [.. Enumerable.Range(_nextPort, 1000).Except(used).Take(count)];
        _nextPort = ports[^1] + 1;
        return [.. ports.Select(port => new IPEndPoint(IPAddress.Loopback, port))];
    }

    private string FolderOf(int number) => Path.Combine(_folder.FullName, $"{number}");

    private async Task UntilAsync(Func<Task<bool>> holds, string otherwise, CancellationToken cancellationToken)
    {
        using var patience = new CancellationTokenSource(Patience);
        while (true)
        {
            try
            {
                if (await holds())
                {
                    return;
                }
            }
            catch (Exception e) when (e is AnalysisException or IOException or SocketException)
            {
                // A server that does not listen yet refuses connections.
            }

            _processes.ForEach(process => process.ThrowIfEnded());
            if (patience.IsCancellationRequested)
            {
                throw new AnalysisException($"{Name} {otherwise} (after {Patience.TotalSeconds:0} s).");
            }

            await Task.Delay(Pause, cancellationToken);
        }
    }
}
