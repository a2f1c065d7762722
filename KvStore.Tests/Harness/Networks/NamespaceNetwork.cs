namespace KvStore.Tests.Harness;

/// <summary>
/// A bridged network of virtual hosts. Each host is a Linux network namespace with its own address and firewall, so
/// the kernel's TCP meets the faults. This needs root, <c>ip</c> and <c>iptables</c>.
/// </summary>
internal sealed class NamespaceNetwork : Network
{
    private const string Prefix = "kvtest";

    private static int _instanceCount;

    private readonly string _name;
    private readonly string _link;
    private readonly string _subnet;
    private LinkEmulator? _emulator;

    public NamespaceNetwork()
    {
        if (!OperatingSystem.IsLinux() || !Environment.IsPrivilegedProcess)
        {
            throw new InvalidOperationException("Network namespaces require Linux and root.");
        }

        var number = Interlocked.Increment(ref _instanceCount); // A test may use several networks at once.
        _name = $"{Prefix}{Environment.ProcessId}-{number}x";
        _link = $"kvt{Environment.ProcessId}.{number}";
        _subnet = $"198.18.{(Environment.ProcessId + number) % 256}"; // RFC 2544 reserves this range for tests.
    }

    /// <summary>The number of hosts.</summary>
    public int Count { get; private set; }

    /// <inheritdoc />
    public override string GetAddress(int host) => $"{_subnet}.{host + 1}";

    /// <inheritdoc />
    public override IEnumerable<string> GetCommandPrefix(int host) => ["ip", "netns", "exec", $"{_name}{host}"];

    /// <summary>Turns protected mode off, because the tests' clients are on another host than the nodes.</summary>
    public override IEnumerable<KeyValuePair<string, string>> GetVariables(NodeEndpoint node) =>
        [new("PROTECTED_MODE", "false")];

    /// <summary>Creates the network, after removing any that killed test runs left behind.</summary>
    public override Task StartAsync(IReadOnlyList<NodeEndpoint> nodes)
    {
        Count = nodes.Count;
        return RunAsync($$"""
            set -e
            for namespace in $(ip netns list | grep -o '^{{Prefix}}[0-9]*-[a-z0-9]*'); do
              run=${namespace%-*}
              if [ ! -d /proc/${run#{{Prefix}}} ]; then
                ip netns pids $namespace | xargs -r kill -9
                ip netns del $namespace
              fi
            done
            ip netns add {{_name}}switch
            ip -n {{_name}}switch link add switch up type bridge
            ip link add {{_link}} type veth peer name tests netns {{_name}}switch
            ip -n {{_name}}switch link set tests master switch up
            ip address add {{_subnet}}.254/24 dev {{_link}}
            ip link set {{_link}} up
            for i in $(seq 0 {{Count - 1}}); do
              ip netns add {{_name}}$i
              ip -n {{_name}}switch link add port$i type veth peer name eth0 netns {{_name}}$i
              ip -n {{_name}}switch link set port$i master switch up
              ip -n {{_name}}$i address add {{_subnet}}.$((i + 1))/24 dev eth0
              ip -n {{_name}}$i link set eth0 up
              ip -n {{_name}}$i link set lo up
            done
            """);
    }

    /// <summary>Starts a <see cref="LinkEmulator"/> between the hosts. Client traffic is unaffected.</summary>
    /// <param name="getLink">
    /// Returns the link between two hosts, by index. It is called for each packet, so its result may change.
    /// </param>
    public async Task EmulateLinksAsync(Func<int, int, LinkProperties> getLink) =>
        _emulator = await LinkEmulator.StartAsync(this, getLink);

    /// <summary>Moves a network device into a host's namespace.</summary>
    public Task AttachDeviceAsync(int host, string device) =>
        RunAsync($"ip link set {device} netns {_name}{host} && ip -n {_name}{host} link set {device} up");

    /// <summary>Routes a host's traffic to all other hosts through an attached device.</summary>
    public Task RouteAsync(int host, string device) => RunAsync($$"""
        set -e
        for i in $(seq 0 {{Count - 1}}); do
          [ $i = {{host}} ] ||
            ip -n {{_name}}{{host}} route add {{_subnet}}.$((i + 1)) dev {{device}} src {{GetAddress(host)}}
        done
        """);

    /// <summary>Blocks all traffic in both directions between two groups of hosts, which are given by index.</summary>
    public Task PartitionAsync(PartitionMode mode, IReadOnlyCollection<int> left, IReadOnlyCollection<int> right)
    {
        var action = mode == PartitionMode.Dropped ? "-j DROP" : "-p tcp -j REJECT --reject-with tcp-reset";
        var directions = left.SelectMany(one =>
            right.SelectMany(other => new[] { (From: one, To: other), (From: other, To: one) }));
        var rules = directions.Select(direction =>
            $"{string.Join(' ', GetCommandPrefix(direction.From))} "
            + $"iptables -A OUTPUT -d {GetAddress(direction.To)} {action}");
        return RunAsync(string.Join('\n', rules.Prepend("set -e")));
    }

    /// <summary>Drops a host's packets on its open connections to one of its ports. New connections work.</summary>
    public Task SilenceConnectionsAsync(int host, int port) => RunAsync($$"""
        set -e
        for peer in $(ip netns exec {{_name}}{{host}} ss -Htn state established sport = :{{port}} |
          awk '$4 ~ /[.]254:/ {print $4}') # Not those of other nodes.
        do
          ip netns exec {{_name}}{{host}} iptables -A OUTPUT -p tcp --sport {{port}} --dport "${peer##*:}" -j DROP
        done
        test -n "$peer"
        """);

    /// <inheritdoc />
    public override Task HealAsync() =>
        RunAsync($"for i in $(seq 0 {Count - 1}); do ip netns exec {_name}$i iptables -F OUTPUT; done");

    /// <inheritdoc />
    public override Task StopAsync()
    {
        _emulator?.Dispose();
        return RunAsync(
            $"ip link del {_link}; "
            + $"for namespace in $(ip netns list | grep -o '^{_name}[a-z0-9]*'); do ip netns del $namespace; done");
    }

    private static Task RunAsync(string script) => ChildProcess.RunCheckedAsync("sh", "-c", script);
}
