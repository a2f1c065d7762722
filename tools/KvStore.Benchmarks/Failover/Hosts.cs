using System.Net;
using KvStore.Analysis.Common;

namespace KvStore.Benchmarks.Failover;

/// <summary>
/// The machines of a cluster: all on the loopback interface, or each in a network namespace on a common bridge, so that
/// one can be cut off. Namespaces need root and <c>ip</c>.
/// </summary>
internal sealed class Hosts(int count, bool hasNamespaces) : IDisposable
{
    private static readonly string Name = $"kvb{Environment.ProcessId}";
    private static readonly string Subnet = $"198.18.{Environment.ProcessId % 256}"; // For benchmarks (RFC 2544).

    public int Count => count;

    /// <summary>Runs a shell script up to its first error.</summary>
    /// <exception cref="AnalysisException">The script has failed.</exception>
    public static void Run(string script)
    {
        var shell = Process.RunAndCaptureText("sh", ["-ec", script]);
        if (shell.ExitStatus.ExitCode != 0)
        {
            throw new AnalysisException($"'{script.Split('\n')[0]}' failed: {shell.StandardError.Trim()}");
        }
    }

    /// <summary>Returns whether this process may create namespaces. In a container, even root may not.</summary>
    public static bool CanCreateNamespaces()
    {
        try
        {
            Run($"ip netns add {Name}-0; ip netns delete {Name}-0");
            return true;
        }
        catch (AnalysisException)
        {
            return false;
        }
    }

    // The bridge has a namespace too, because the firewall rules of Docker would drop what it forwards.
    public void Create()
    {
        if (hasNamespaces)
        {
            Run($"""
                ip netns add {Name}-0
                ip -n {Name}-0 link add switch up type bridge
                ip link add {Name} up type veth peer name clients netns {Name}-0
                ip -n {Name}-0 link set clients master switch up
                ip address add {Subnet}.254/24 dev {Name}
                for i in $(seq {count}); do
                  ip netns add {Name}-$i
                  ip -n {Name}-0 link add port$i up master switch type veth peer name eth0 netns {Name}-$i
                  ip -n {Name}-$i address add {Subnet}.$i/24 dev eth0
                  ip -n {Name}-$i link set eth0 up
                  ip -n {Name}-$i link set lo up
                done
                """);
        }
    }

    /// <summary>Returns a free endpoint on each host.</summary>
    public IPEndPoint[] AllocateEndPoints() =>
    [
        .. LocalCluster.AllocateEndPoints(count).Select(
            (local, host) => hasNamespaces ? IPEndPoint.Parse($"{Subnet}.{host + 1}:{local.Port}") : local),
    ];

    /// <summary>Returns the command that runs a program on a host.</summary>
    public string[] On(int host, params string[] command) =>
        hasNamespaces ? ["ip", "netns", "exec", $"{Name}-{host + 1}", .. command] : command;

    /// <summary>Drops all packets between a host and the others, silently. Clients still reach it.</summary>
    public void CutOff(int host)
    {
        var routes = Enumerable.Range(1, count).Where(other => other != host + 1).Select(other => $"""
            ip -n {Name}-{host + 1} route add blackhole {Subnet}.{other}
            ip -n {Name}-{other} route add blackhole {Subnet}.{host + 1}
            """);
        Run(string.Join('\n', routes));
    }

    public void Dispose()
    {
        if (hasNamespaces)
        {
            Run($"""
                set +e
                ip link delete {Name}
                for i in $(seq 0 {count}); do ip netns delete {Name}-$i || true; done
                """);
        }
    }
}
