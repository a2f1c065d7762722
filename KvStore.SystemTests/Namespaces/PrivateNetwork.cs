namespace KvStore.SystemTests.Namespaces;

/// <summary>
/// A network of several machines inside this one. Each has a namespace with an address of its own, and a firewall that
/// can stop what it sends to any other. The tests reach all of them, whatever is cut.
/// </summary>
internal sealed class PrivateNetwork : IAsyncDisposable
{
    private const string Prefix = "kvtest";

    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(30);
    private static int _last;

    private readonly string _name;
    private readonly string _link;
    private readonly string _net;

    /// <param name="count">How many machines there are.</param>
    public PrivateNetwork(int count)
    {
        var number = Interlocked.Increment(ref _last); // A test may have several at once.
        Count = count;
        _name = $"{Prefix}{Environment.ProcessId}-{number}x";
        _link = $"kvt{Environment.ProcessId}.{number}";
        _net = $"198.18.{(Environment.ProcessId + number) % 256}"; // From the range that is kept for tests of networks.
    }

    /// <summary>Why this machine cannot have one; null when it can.</summary>
    public static string? MissingPrerequisite { get; } =
        !OperatingSystem.IsLinux() || !Environment.IsPrivilegedProcess
            ? "It needs Linux and root, for a network of its own."
        : !File.Exists("/usr/sbin/iptables") ? "It needs Debian's package iptables."
        : null;

    /// <summary>How many machines there are.</summary>
    public int Count { get; }

    /// <summary>The address of a machine, which are counted from 0.</summary>
    public string GetAddress(int machine) => $"{_net}.{machine + 1}";

    /// <summary>What comes before a command that runs on a machine.</summary>
    public IEnumerable<string> GetCommandPrefix(int machine) => ["ip", "netns", "exec", $"{_name}{machine}"];

    /// <summary>Makes the network, and removes those of test runs that were killed.</summary>
    public Task StartAsync() => RunAsync($$"""
        set -e
        for left in $(ip netns list | grep -o '^{{Prefix}}[0-9]*-[a-z0-9]*'); do
          run=${left%-*}
          if [ ! -d /proc/${run#{{Prefix}}} ]; then ip netns pids $left | xargs -r kill -9; ip netns del $left; fi
        done
        ip netns add {{_name}}switch
        ip -n {{_name}}switch link add switch up type bridge
        ip link add {{_link}} type veth peer name tests netns {{_name}}switch
        ip -n {{_name}}switch link set tests master switch up
        ip address add {{_net}}.254/24 dev {{_link}}
        ip link set {{_link}} up
        for i in $(seq 0 {{Count - 1}}); do
          ip netns add {{_name}}$i
          ip -n {{_name}}switch link add port$i type veth peer name eth0 netns {{_name}}$i
          ip -n {{_name}}switch link set port$i master switch up
          ip -n {{_name}}$i address add {{_net}}.$((i + 1))/24 dev eth0
          ip -n {{_name}}$i link set eth0 up
          ip -n {{_name}}$i link set lo up
        done
        """);

    /// <summary>Gives a machine a network device of this one.</summary>
    public Task AttachDeviceAsync(int machine, string device) =>
        RunAsync($"ip link set {device} netns {_name}{machine} && ip -n {_name}{machine} link set {device} up");

    /// <summary>Has a machine reach all other machines by such a device. The tests reach it as before.</summary>
    public Task RouteAsync(int machine, string device) => RunAsync($$"""
        set -e
        for i in $(seq 0 {{Count - 1}}); do
          [ $i = {{machine}} ] || ip -n {{_name}}{{machine}} route add {{_net}}.$((i + 1)) dev {{device}} src {{GetAddress(machine)}}
        done
        """);

    /// <summary>Stops every packet between two groups of machines, both ways.</summary>
    public Task PartitionAsync(PartitionMode how, IReadOnlyCollection<int> some, IReadOnlyCollection<int> others)
    {
        var fate = how == PartitionMode.Dropped ? "-j DROP" : "-p tcp -j REJECT --reject-with tcp-reset";
        var ways = some.SelectMany(one =>
            others.SelectMany(other => new[] { (From: one, To: other), (From: other, To: one) }));
        var rules = ways.Select(way =>
            $"{string.Join(' ', GetCommandPrefix(way.From))} iptables -A OUTPUT -d {GetAddress(way.To)} {fate}");
        return RunAsync(string.Join('\n', rules.Prepend("set -e")));
    }

    /// <summary>Lets every packet pass.</summary>
    public Task HealAsync() =>
        RunAsync($"for i in $(seq 0 {Count - 1}); do ip netns exec {_name}$i iptables -F OUTPUT; done");

    /// <summary>Removes it with its firewalls. No process may be left on it.</summary>
    public async ValueTask DisposeAsync() =>
        await RunAsync(
            $"ip link del {_link}; for left in $(ip netns list | grep -o '^{_name}[a-z0-9]*'); do ip netns del $left; done");

    private static async Task RunAsync(string script) =>
        (await ChildProcess.RunAsync("sh", ["-c", script], Limit)).EnsureSuccess();
}
