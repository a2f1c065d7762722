using System.Net;
using KvStore.Analysis.Common;

namespace KvStore.Benchmarks;

/// <summary>Three voters and a spare node, whose connections to each other pass through delayed links.</summary>
internal sealed class DistantCluster : IDisposable
{
    public const int ValueBytes = 1_000;

    public static readonly TimeSpan Far = TimeSpan.FromMilliseconds(100);

    private const int LoadConnections = 16;
    private const int KeysPerRequest = 500;

    private readonly Dictionary<(IPEndPoint Node, bool IsSpare), DelayedLink> _links = [];
    private readonly TimeSpan _voterRoundTrip;

    /// <param name="build">The directory of the node's program; null for this build.</param>
    /// <param name="voterRoundTrip">The round trip between two voters. A spare is always <see cref="Far"/>.</param>
    public DistantCluster(string? build, TimeSpan voterRoundTrip)
    {
        _voterRoundTrip = voterRoundTrip;
        Store = new KvStoreCluster(maxDelayMs: 0, followers: 2)
        {
            BuildDirectory = build ?? AppContext.BaseDirectory,
            GetPeerEndPoint = (node, isSpare) => GetLink(node, isSpare).EndPoint,
        };
    }

    public KvStoreCluster Store { get; }

    /// <summary>The links between the voters and a spare node, whichever end dials.</summary>
    public List<DelayedLink> SpareLinks => [.. _links.Where(link => link.Key.IsSpare).Select(link => link.Value)];

    /// <summary>Starts the voters, and writes values that do not compress.</summary>
    public async Task StartAsync(int keyCount, CancellationToken cancellationToken)
    {
        await Store.StartAsync(cancellationToken);
        if (keyCount > 0)
        {
            var protocol = RedisProtocol.CreateFactory(WriteKeys, wait: null, seed: 1);
            var target = new BenchTarget(Store.Name, Store, protocol);
            var firstKeys = Enumerable.Range(0, keyCount).Where(key => key % KeysPerRequest == 0);
            Measurement.Preload(target, LoadConnections, firstKeys, cancellationToken);
            await ResourceUsage.ReadWhenIdleAsync(Store, cancellationToken);
        }

        void WriteKeys(RequestWriter request, int firstKey)
        {
            var count = Math.Min(KeysPerRequest, keyCount - firstKey);
            request.WriteCommand("MSET", 2 * count);
            for (var key = firstKey; key < firstKey + count; key++)
            {
                request.Name("key", key).RandomValue(ValueBytes);
            }
        }
    }

    /// <summary>Starts a node that is no member yet, and waits until it listens.</summary>
    public async Task<IPEndPoint> StartSpareAsync(CancellationToken cancellationToken)
    {
        var node = Store.StartSpareNode();
        await Store.WaitUntilAsync(IsListeningAsync, "the new node did not start", cancellationToken);
        return node;

        async Task<bool> IsListeningAsync(CancellationToken token)
        {
            await Store.PingAsync(node, token);
            return true;
        }
    }

    /// <summary>Adds a read replica, and waits until it has all data.</summary>
    public async Task<IPEndPoint> AddReadReplicaAsync(CancellationToken cancellationToken)
    {
        var node = await StartSpareAsync(cancellationToken);
        await Store.AddReadReplicaAsync(node, cancellationToken);
        await Store.WaitForFollowersAsync(cancellationToken);
        return node;
    }

    public void Dispose()
    {
        Store.Dispose();
        _links.Values.ToList().ForEach(link => link.Dispose());
    }

    private DelayedLink GetLink(IPEndPoint node, bool isSpare)
    {
        if (!_links.TryGetValue((node, isSpare), out var link))
        {
            link = new DelayedLink(node, isSpare ? Far : _voterRoundTrip);
            _links[(node, isSpare)] = link;
        }

        return link;
    }
}
