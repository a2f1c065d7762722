using KvStore.Analysis.Common;
using KvStore.Benchmarks.Stores;
using KvStore.Client;

namespace KvStore.Benchmarks;

/// <summary>Two shards with a proxy each, between which the loaded keys move. The second has them first.</summary>
/// <param name="build">The directory of the node's program.</param>
internal sealed class ShardPair(BenchSettings settings, string build) : IDisposable
{
    /// <summary>The slots of all loaded keys.</summary>
    public const string LoadedSlots = "12288-16383";

    /// <summary>The slots of the tenth of them that have the <see cref="TenthTag"/>.</summary>
    public const string TenthSlots = "15400-16383";

    public const string TenthTag = "{a}"; // Slot 15495.

    private const string BulkTag = "{e}"; // Slot 15363.
    private const int KeysPerWrite = 200;
    private const int ClientKeys = 10_000;

    private static readonly string[] StayingTags = ["{b}", "{d}"]; // One on each shard.
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(100);

    public KvStoreProxy[] Shards { get; } =
    [
        new(new KvStoreCluster(0, settings.Followers, "shard1") { BuildDirectory = build }),
        new(new KvStoreCluster(0, settings.Followers, "shard2") { BuildDirectory = build }),
    ];

    public NodeClient Nodes { get; } = new(new HttpMessageInvoker(NodeClient.CreateHandler(certificates: null)))
    {
        Credentials = new("Bearer", $"{Guid.NewGuid():N}"),
        StatusTimeout = TimeSpan.FromSeconds(100),
    };

    /// <summary>The index of the shard that has the loaded keys, or is receiving them.</summary>
    public int Owner { get; private set; } = 1;

    public Uri GetUrl(int shard) => KvStoreCluster.GetUrl(Shards[shard].Nodes[0]);

    /// <summary>Waits until the nodes have ended their compactions.</summary>
    public async Task SettleAsync(CancellationToken cancellationToken) =>
        await Task.WhenAll(Shards.Select(shard => ResourceUsage.ReadWhenIdleAsync(shard.Store, cancellationToken)));

    /// <param name="extraSettings">Further environment variables for all nodes.</param>
    public async Task StartAsync(CancellationToken cancellationToken, params (string, string)[] extraSettings)
    {
        var list = string.Join(
            ',', Shards.Select((shard, i) => $"{shard.Store.Name}={shard.RedisEndPoint} {GetUrl(i)}"));
        foreach (var shard in Shards)
        {
            var variables = ((KvStoreCluster)shard.Store).Settings;
            variables.AddRange(
                ("SHARD", shard.Store.Name), ("SHARDS", list), ("CLUSTER_SECRET", Nodes.Credentials!.Parameter!));
            variables.Add(("ELECTION_TIMEOUT_MS", "6000")); // GetUrl names the first node, which must stay the leader.
            variables.AddRange(extraSettings);
            await shard.Store.StartAsync(cancellationToken);
            await shard.StartAsync(cancellationToken);
        }

        await Shards[1].WaitUntilAsync(
            async token => await GetAsync(1, token) is { Problem: null }, "the shard got no slots", cancellationToken);
    }

    /// <summary>Writes the keys in random order, because ordered keys leave files that are cheaper to read.</summary>
    public void Load(CancellationToken cancellationToken)
    {
        var batchSize = Math.Clamp((1 << 20) / settings.ValueBytes, 1, KeysPerWrite);
        var batches = Enumerable.Range(0, settings.Keys).Shuffle().Chunk(batchSize).ToList();
        Measurement.Preload(
            CreateTarget(Owner, Write), connections: 4, Enumerable.Range(0, batches.Count), cancellationToken);

        void Write(RequestWriter request, int batch)
        {
            request.WriteCommand("MSET", 2 * batches[batch].Length);
            var tag = batch % 10 == 0 ? TenthTag : BulkTag;
            Array.ForEach(batches[batch], key => request.Name(tag, key).RandomValue(settings.ValueBytes));
        }
    }

    /// <summary>Sets keys of a shard that never move, on a thread of its own, until a task has ended.</summary>
    /// <param name="interval">The pause before each write, which needs a single connection.</param>
    public Task<Measurement> WriteAsync(
        int shard, int connections, Task until, CancellationToken cancellationToken, TimeSpan interval = default)
    {
        var target = CreateTarget(shard, (request, _) =>
            request.WriteCommand("SET", 2).RandomName(StayingTags[shard], ClientKeys).RandomValue(100));
        var keys = Enumerable.Repeat(0, int.MaxValue).TakeWhile((_, i) => i == 0 || !HasEnded());
        return Task.Factory.StartNew(
            () => Measurement.Run(target, connections, keys, TimeSpan.MaxValue, cancellationToken),
            CancellationToken.None,
            TaskCreationOptions.LongRunning,
            TaskScheduler.Default);

        bool HasEnded() => interval > TimeSpan.Zero ? Task.WaitAny([until], interval) == 0 : until.IsCompleted;
    }

    /// <summary>Moves slots to the other shard, and returns the time until that owns them.</summary>
    public async Task<TimeSpan> MoveAsync(string slots, CancellationToken cancellationToken)
    {
        Owner = 1 - Owner;
        var target = Shards[Owner].Store.Name;
        await new ShardClient(Nodes).StartMoveAsync(GetUrl(1 - Owner), target, slots, cancellationToken);
        return await WaitForSourceAsync(move => move is null or { Phase: MoveInfo.Deleting }, cancellationToken);
    }

    /// <summary>Returns the time until the source of the last move has deleted the keys.</summary>
    public Task<TimeSpan> WaitForDeletionAsync(CancellationToken cancellationToken) =>
        WaitForSourceAsync(move => move is null, cancellationToken);

    public void Dispose()
    {
        foreach (var shard in Shards)
        {
            shard.Store.Dispose();
            shard.Dispose();
        }
    }

    private Task<ShardInfo> GetAsync(int shard, CancellationToken cancellationToken) =>
        new ShardClient(Nodes).GetShardAsync(GetUrl(shard), cancellationToken);

    private BenchTarget CreateTarget(int shard, Action<RequestWriter, int> write) => new(
        Shards[shard].Store.Name,
        Shards[shard].Store,
        Shards[shard].RedisEndPoint,
        RedisProtocol.CreateFactory(write, wait: null, seed: shard));

    private async Task<TimeSpan> WaitForSourceAsync(Predicate<MoveInfo?> isReached, CancellationToken cancellationToken)
    {
        var watch = Stopwatch.StartNew();
        ShardInfo info;
        while (!isReached((info = await GetAsync(1 - Owner, cancellationToken)).Move))
        {
            await Task.Delay(PollInterval, cancellationToken);
        }

        return info.CancelReason is null ? watch.Elapsed : throw new AnalysisException(info.CancelReason);
    }
}
