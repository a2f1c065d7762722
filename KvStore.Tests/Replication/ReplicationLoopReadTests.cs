using System.Diagnostics.Metrics;
using Google.Protobuf;
using KvStore.Node.Configuration;
using KvStore.Node.Http;
using KvStore.Node.Replication;
using KvStore.Node.Telemetry;
using KvStore.Node.Transport;
using KvStore.ServiceDefaults.Configuration;
using KvStore.Storage;
using KvStore.Tests.Storage;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging.Abstractions;

namespace KvStore.Tests.Replication;

/// <summary>Which thread reads: clients, heartbeats and the loop must not wait for a disk.</summary>
public sealed class ReplicationLoopReadTests : IDisposable
{
    private readonly TemporaryFolder _folder = new();
    private readonly ServiceProvider _services = new ServiceCollection().AddMetrics().BuildServiceProvider();

    public void Dispose()
    {
        _services.Dispose();
        _folder.Dispose();
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task What_is_on_disk_is_read_in_the_pool_and_what_is_in_memory_in_place(bool isLatest)
    {
        using (var store = NodeStore.Open(_folder.Path, nodeId: null))
        {
            // The engine reads both ends of a file that it takes, so the key stands far from them.
            var rows = ((string[])["a", "key", "y", "z"]).Select(key => new SnapshotRow
            {
                Key = ByteString.CopyFromUtf8(key),
                Value = ByteString.CopyFromUtf8(key == "key" ? "value" : new string('v', 10_000)),
                Index = 1,
            });
            store.Restore([new SnapshotChunk { Index = 1, Terms = { 1, 1 }, Rows = { rows }, IsLast = true }]);
        }

        using var threads = new SocketThreads(isEnabled: false);
        using var loop = OpenLoop(threads);

        Assert.Equal("pool", await FindReaderAsync());
        Assert.Equal("caller", await FindReaderAsync());

        async Task<string> FindReaderAsync()
        {
            using var isCaller = new ThreadLocal<bool> { Value = true };
            var reader = "";
            var reading = loop.ReadAsync(
                keys =>
                {
                    var found = Encoding.UTF8.GetString(keys.Read("key"u8).Value!.Value.Span);
                    reader += LoopThread.IsCurrent ? "loop" : isCaller.Value ? "caller" : "pool";
                    return found;
                },
                isLatest: isLatest);
            isCaller.Value = false; // The pool may have this thread now.
            var (outcome, value) = await reading;
            // It is alone.
            Assert.Equal((isLatest ? ReadOutcome.NotLeader : ReadOutcome.Ready, "value"), (outcome, value));
            return reader;
        }
    }

    [Fact]
    public async Task What_goes_through_all_keys_does_so_in_the_pool()
    {
        using var threads = new SocketThreads(isEnabled: OperatingSystem.IsLinux());
        using var loop = OpenLoop(threads);
        using var stream = new StateStreamer(loop);
        var elsewhere = 0;
        for (var i = 0; i < 1_000; i++)
        {
            var begun = new TaskCompletionSource<Task>(TaskCreationOptions.RunContinuationsAsynchronously);
            threads.Post(new Work(() => begun.SetResult(stream.WithViewAsync(
                new DefaultHttpContext(), static (replica, _) => replica.OpenAppliedView(), (_, _) =>
                {
                    elsewhere += Poller.Current is null ? 1 : 0;
                    return Task.CompletedTask;
                }))));
            await begun.Task.Unwrap();
        }

        Assert.Equal(1_000, elsewhere);
    }

    private ReplicationLoop OpenLoop(SocketThreads threads)
    {
        var options = new NodeOptions
        {
            NodeId = "node",
            Nodes = ["node", "other"],
            Addresses =
            [
                new NodeAddress("node", new Uri("http://localhost:1")),
                new NodeAddress("other", new Uri("http://localhost:2"))
            ],
            DataDirectory = _folder.Path,
            UsesRuntimeSockets = !OperatingSystem.IsLinux(),
        };
        var metrics = new NodeMetrics(_services.GetRequiredService<IMeterFactory>());
        return new ReplicationLoop(options, threads, metrics, TimeProvider.System, NullLogger<Replica>.Instance);
    }

    private sealed class Work(Action run) : IThreadPoolWorkItem
    {
        public void Execute() => run();
    }
}
