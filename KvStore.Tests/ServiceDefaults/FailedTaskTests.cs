using System.Diagnostics;
using KvStore.Client;
using KvStore.Node;
using KvStore.Proxy;
using KvStore.ServiceDefaults;
using Microsoft.Extensions.Hosting.Internal;
using Microsoft.Extensions.Logging.Abstractions;

namespace KvStore.Tests.ServiceDefaults;

/// <summary>A node or proxy that has lost one of its long-running tasks exits, so that it is restarted.</summary>
public sealed class FailedTaskTests
{
    [Theory]
    [InlineData("IdleClientSweeper")]
    [InlineData("KeepConnectedAsync")]
    public async Task A_node_exits_with_an_error(string task)
    {
        using var folder = new TemporaryFolder();
        using var stopping = new CancellationTokenSource();
        var args = CreateArguments(Servers.Node, new()
        {
            ["DATA_DIR"] = folder.Path,
            ["REDIS_IDLE_TIMEOUT_SECONDS"] = "3600",
            ["REDIS_PASSWORD"] = "secret",
        });

        await AssertFailsAsync(() => NodeHost.RunAsync(args, new BrokenClock(task), stopping.Token), stopping.Cancel);
    }

    // The attempt is repeated if the service is disposed before its thread has started it.
    [Fact]
    public Task A_host_that_is_disposed_without_stopping_reports_no_failed_task() => Eventually.IsTrueAsync(
        "the service to end without an exception",
        async () =>
        {
            var watcher = new TaskWatcher(new ApplicationLifetime(NullLogger<ApplicationLifetime>.Instance));
            await watcher.StartAsync(CancellationToken.None);
            await Task.Delay(TimeSpan.FromMilliseconds(10));

            watcher.Dispose();

            return await Record.ExceptionAsync(() => watcher.ExecuteTask!) is null;
        });

    [Fact]
    public async Task A_proxy_exits_with_an_error()
    {
        await using var cluster = await TestCluster.StartAsync(new() { Size = 2 });
        var args = CreateArguments(Servers.Proxy, new() { ["NODES"] = cluster.NodesSetting });
        var clock = new BrokenClock("FollowerWarmUp");
        await using var proxy = ProxyApplication.Build(args, ProxyCommands.Classifier, clock);

        await AssertFailsAsync(proxy.RunServicesAsync, proxy.Lifetime.StopApplication);
    }

    private static string[] CreateArguments(Servers server, Dictionary<string, string> settings)
    {
        settings["urls"] = $"http://127.0.0.1:{FreePort.Next()}";
        settings["REDIS_PORT"] = $"{FreePort.Next()}";
        return InProcessHost.CreateArguments(server, settings);
    }

    private static async Task AssertFailsAsync(Func<Task> run, Action stop)
    {
        using var error = new StringWriter();
        var running = ProgramRunner.RunAsync("program", run, _ => false, error);
        await Task.WhenAny(running, Task.Delay(Eventually.Deadline, TestRun.Token));
        if (!running.IsCompleted)
        {
            stop();
        }

        Assert.Equal(1, await running);
        Assert.Contains("has failed: The clock is broken.", error.ToString());
    }

    // Fails whenever a certain class or method uses it, except for a PeriodicTimer, whose finalizer would then crash.
    private sealed class BrokenClock(string caller) : TimeProvider
    {
        public override long GetTimestamp()
        {
            ThrowIfBroken();
            return base.GetTimestamp();
        }

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            if (period == Timeout.InfiniteTimeSpan)
            {
                ThrowIfBroken();
            }

            return base.CreateTimer(callback, state, dueTime, period);
        }

        // Deeper frames may belong to a task that has merely completed the caller's.
        private void ThrowIfBroken()
        {
            var types = new StackTrace().GetFrames().Select(frame => frame.GetMethod()?.DeclaringType?.FullName ?? "");
            var user = types.FirstOrDefault(type => type.StartsWith("KvStore.Node.", StringComparison.Ordinal)
                || type.StartsWith("KvStore.Proxy.", StringComparison.Ordinal));
            if (user?.Contains(caller, StringComparison.Ordinal) == true)
            {
                throw new InvalidOperationException("The clock is broken.");
            }
        }
    }
}
