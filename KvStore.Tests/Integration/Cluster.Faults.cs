using System.Collections.Concurrent;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Integration;

/// <content>Fault injection for the system tests: process pauses, clock jumps and partitions.</content>
public sealed partial class Cluster
{
    private static readonly int[] ClockJumpSeconds = [-7200, -60, -3, 3, 60, 7200];

    private readonly ConcurrentDictionary<string, int> _paused = []; // Process IDs, by node.
    private readonly Dictionary<string, FakeWallClock> _clocks = [];

    /// <summary>Returns whether a node is up and not paused.</summary>
    public bool IsRunning(string node)
    {
        lock (_down)
        {
            return !_down.Contains(node) && !_paused.ContainsKey(node);
        }
    }

    /// <summary>Pauses nodes with SIGSTOP. They keep their ports and connections open, but do nothing.</summary>
    public Task PauseAsync(params string[] nodes) => Task.WhenAll(nodes.Select(async node =>
    {
        var info = await GetInfoAsync(node);
        _paused[node] = info.Pid;
        await RunAsync("kill", "-STOP", $"{info.Pid}");
    }));

    /// <summary>Resumes paused nodes with SIGCONT.</summary>
    public Task ResumeAsync(params string[] nodes) => Task.WhenAll(nodes.Select(async node =>
    {
        await RunAsync("kill", "-CONT", $"{_paused[node]}");
        _paused.TryRemove(node, out _);
    }));

    /// <summary>Breaks every link between a node and its peers.</summary>
    internal void Isolate(string node, LinkFault fault)
    {
        foreach (var link in _links.Where(link => link.Connects(node)))
        {
            link.Break(fault);
        }
    }

    /// <summary>Creates a partial partition by breaking about a third of the links, and returns their names.</summary>
    internal IReadOnlyCollection<string> BreakRandomLinks(Random random)
    {
        var broken = _links.Where(_ => random.Next(3) == 0).ToList();
        broken.ForEach(link => link.Break(random.GetItems(Enum.GetValues<LinkFault>(), 1)[0]));
        return [.. broken.Select(link => $"{link}")];
    }

    /// <summary>Restarts every node with its own <see cref="FakeWallClock"/>, unless it already has one.</summary>
    internal async Task EnableFakeClocksAsync()
    {
        FakeWallClock.CleanUp();
        if (_clocks.Count > 0)
        {
            return;
        }

        var resources = App.Services.GetRequiredService<DistributedApplicationModel>().Resources;
        foreach (var node in resources.Where(resource => Nodes.Contains(resource.Name)))
        {
            var clock = new FakeWallClock($"{GetDataDirectory(node.Name)}.clock");
            clock.Set(TimeSpan.Zero); // A clock that was never set does not load libfaketime.
            _clocks[node.Name] = clock;
            node.Annotations.Add(new EnvironmentCallbackAnnotation(variables =>
            {
                foreach (var (name, value) in clock.Variables)
                {
                    variables[name] = value;
                }
            }));
        }

        await StopAsync([.. Nodes]);
        await StartAsync([.. Nodes]);
        await RestorePreferredLeaderAsync();
        foreach (var info in await Task.WhenAll(Nodes.Select(GetInfoAsync)))
        {
            var loadedLibraries = await File.ReadAllTextAsync($"/proc/{info.Pid}/maps");
            Assert.Contains("libfaketime", loadedLibraries, StringComparison.Ordinal);
        }
    }

    /// <summary>Moves the wall clocks of some nodes forward or back, by seconds to hours.</summary>
    internal void JumpClocks(IEnumerable<string> nodes, Random random)
    {
        foreach (var node in nodes)
        {
            _clocks[node].Set(TimeSpan.FromSeconds(random.GetItems(ClockJumpSeconds, 1)[0]));
        }
    }

    private void ResetClocks()
    {
        foreach (var clock in _clocks.Values)
        {
            clock.Set(TimeSpan.Zero);
        }
    }

    private static async Task RunAsync(string program, params string[] arguments) =>
        (await ChildProcess.RunAsync(program, arguments, Deadline)).EnsureSuccess();
}
