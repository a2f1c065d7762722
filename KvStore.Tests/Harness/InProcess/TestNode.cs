using System.Runtime.CompilerServices;
using KvStore.Client;
using KvStore.Node;
using KvStore.Node.Configuration;
using KvStore.Node.Replication;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace KvStore.Tests.Harness;

/// <summary>A real node that runs inside the test process.</summary>
public sealed class TestNode : InProcessHost
{
    private TestNode(string id, WebApplication app)
        : base(id, app)
    {
    }

    /// <summary>Whether the node currently considers itself the leader.</summary>
    public bool IsLeader => IsRunning && Services.GetRequiredService<NodeStatus>().Current.IsLeader;

    /// <summary>Starts a node and returns once it is listening.</summary>
    /// <param name="url">The address to listen on.</param>
    /// <param name="settings">Environment variables, which override the test defaults and earlier entries.</param>
    /// <param name="configureServices">Replaces some of the node's services.</param>
    public static async Task<TestNode> StartAsync(
        string id,
        string url,
        IEnumerable<KeyValuePair<string, string>> settings,
        Action<IServiceCollection>? configureServices = null)
    {
        var app = await StartApplicationAsync(
            Servers.Node,
            args => NodeApplication.Build(args, Configure),
            [new("NODE_ID", id), new("urls", url), .. settings]);
        return new TestNode(id, app);

        void Configure(IServiceCollection services)
        {
            var options = services.Single(service => service.ServiceType == typeof(NodeOptions)).ImplementationInstance;
            SetReplacesSlowLeader((NodeOptions)options!, false);
            configureServices?.Invoke(services);
        }
    }

    /// <summary>
    /// Makes the next fsync of the log take longer. Meanwhile its entries are logged but not visible, and the
    /// replication loop takes no commands.
    /// </summary>
    /// <param name="delay">The additional time. It must stay well below the watchdog's timeout.</param>
    /// <returns>A task that completes when the delay begins.</returns>
    public Task DelayNextFsync(TimeSpan delay)
    {
        var logWriter = Services.GetRequiredService<Replica>().LogWriter;
        var begun = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        logWriter.OnFsync += _ =>
        {
            if (begun.TrySetResult())
            {
                Thread.Sleep(delay);
            }
        };
        return begun.Task;
    }

    /// <summary>Raises <c>ApplicationStopping</c> before any handover, but leaves the node listening.</summary>
    public void BeginShutdown() => Services.GetRequiredService<IHostApplicationLifetime>().StopApplication();

    /// <summary>Ends the wait of a node without a leader, which then seeks votes at once.</summary>
    internal Task ExpireElectionTimerAsync() => Services.GetRequiredService<ReplicationLoop>()
        .InvokeAsync(static replica => GetElectionTimer(replica.RaftNode).ExpireNow());

    [UnsafeAccessor(UnsafeAccessorKind.Method, Name = $"set_{nameof(ReplicaOptions.ReplacesSlowLeader)}")]
    private static extern void SetReplacesSlowLeader(ReplicaOptions options, bool value);

    [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "_timer")]
    private static extern ref ElectionTimer GetElectionTimer(RaftNode node);
}
