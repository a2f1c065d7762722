using KvStore.Client;
using KvStore.Node;
using KvStore.Node.Configuration;
using KvStore.Node.Execution;
using KvStore.Node.Http;
using KvStore.Node.Replication;
using KvStore.Storage;
using KvStore.Tests.Storage;
using KvStore.Transport;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Replication;

/// <summary>Tests which thread runs a read. Socket threads and the loop must never wait for the disk.</summary>
public sealed class ReadExecutorTests : IDisposable
{
    private readonly TemporaryFolder _folder = new();

    public void Dispose() => _folder.Dispose();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task An_uncached_key_is_read_on_the_thread_pool_and_a_cached_key_inline(bool isLinearizable)
    {
        using (var store = NodeStore.Open(_folder.Path, nodeId: null))
        {
            // RocksDB reads the first and last block of an ingested file. Large neighbors keep the key out of both.
            string[] keys = ["a", "key", "y", "z"];
            var rows = keys.Select(key => Handmade.Block(
                key, Encoding.UTF8.GetBytes(key == "key" ? "value" : new string('v', 10_000)), index: 1));
            var chunk = new SnapshotChunk { Index = 1, Terms = { 1, 1 }, RawBlocks = { rows }, IsLast = true };
            chunk.Format = FormatVersions.Latest;
            store.Restore(chunk);
        }

        using var threads = new SocketThreads(isEnabled: false);
        using var node = StartReplica(threads);
        var reads = node.GetRequiredService<ReadExecutor>();
        var replica = node.GetRequiredService<Replica>();
        await Eventually.IsTrueAsync(
            "the node to lead", () => Task.FromResult(!isLinearizable || replica.Status.IsLeader));

        Assert.Equal([ExecutionMode.ThreadPool], await ReadKeyAsync(reads, isLinearizable));
        Assert.Equal([ExecutionMode.Inline], await ReadKeyAsync(reads, isLinearizable));
    }

    [Fact]
    public async Task A_scan_of_all_keys_never_runs_on_a_poller_thread()
    {
        const int Scans = 1_000;
        using var threads = new SocketThreads(isEnabled: OperatingSystem.IsLinux());
        using var node = StartReplica(threads);
        using var streamer = ActivatorUtilities.CreateInstance<StateStreamer>(node);
        var scansOffPoller = 0;
        for (var i = 0; i < Scans; i++)
        {
            var started = new TaskCompletionSource<Task>(TaskCreationOptions.RunContinuationsAsynchronously);
            threads.Post(new WorkItem(() => started.SetResult(ScanAsync())));
            await started.Task.Unwrap();
        }

        Assert.Equal(Scans, scansOffPoller);

        Task ScanAsync() => streamer.WithViewAsync(
            new DefaultHttpContext(),
            static (replica, _) => replica.Store.State.OpenAppliedView(),
            _ =>
            {
                scansOffPoller += Poller.Current is null ? 1 : 0;
                return Task.CompletedTask;
            });
    }

    /// <summary>Reads the test key, and returns the threads on which the handler ran to completion.</summary>
    private static async Task<List<ExecutionMode>> ReadKeyAsync(ReadExecutor reads, bool isLinearizable)
    {
        using var isCallingThread = new ThreadLocal<bool> { Value = true };
        var threads = new List<ExecutionMode>();
        string? value = null;
        var reading = reads.ReadAsync(Read, isLinearizable ? ReadConsistency.Linearizable : ReadConsistency.Local);
        isCallingThread.Value = false; // After the await, the thread pool can reuse this thread for the read.
        var outcome = (await reading).Outcome;

        Assert.Equal(ReadOutcome.Ready, outcome);
        Assert.Equal("value", value);
        return threads;

        void Read(Transaction txn)
        {
            value = Encoding.UTF8.GetString(txn.Read("key"u8).Value!.Value.Span);
            var clientThread = isCallingThread.Value ? ExecutionMode.Inline : ExecutionMode.ThreadPool;
            threads.Add(LoopThread.IsCurrent ? ExecutionMode.Loop : clientThread);
        }
    }

    private ServiceProvider StartReplica(SocketThreads threads)
    {
        var options = new NodeOptions
        {
            NodeId = "node",
            Nodes = ["node"],
            Addresses = [new NodeAddress("node", new Uri("http://localhost:1"))],
            DataDirectory = _folder.Path,
            Connections = new(0, TimeSpan.Zero, 0, UsesRuntimeSockets: !OperatingSystem.IsLinux()),
        };
        var services = new ServiceCollection().AddMetrics().AddLogging();
        services.AddSingleton(TimeProvider.System).AddSingleton(threads).AddReplica(options);
        var provider = services.BuildServiceProvider();
        provider.StartReplica();
        return provider;
    }

    private sealed class WorkItem(Action run) : IThreadPoolWorkItem
    {
        public void Execute() => run();
    }
}
