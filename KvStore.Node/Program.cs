using KvStore.Client;
using KvStore.Node.Runtime;
using KvStore.Proxy;
using KvStore.ServiceDefaults;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node;

/// <summary>The command line of a node and of a proxy.</summary>
public static class Program
{
    private const string Usage = """
        Runs one node of a KvStore cluster, a replicated key-value store.

        Usage:
          KvStore.Node [--NAME=value ...]         Run a node.
          KvStore.Node proxy [--NAME=value ...]   Run the primary endpoint, which relays clients to the leader.
          KvStore.Node --health-check             Exit with 0 if the node on this machine is healthy, and with 1 if not.
          KvStore.Node --help                     Show this text.

        Settings are environment variables, which can also be passed as arguments (--NODE_ID=leader). Without any, a
        single node serves redis://localhost:6379 and http://localhost:8000, and keeps its data in data/kvstore.
        The arguments of redis-server work too, such as --requirepass and --maxmemory.
        A node of a cluster requires NODE_ID and either NODES or JOIN:
          NODE_ID   The name of this node.
          NODES     The 1 to 9 nodes of a new cluster: leader=http://localhost:8000,follower1=http://localhost:8001,...
          JOIN      The URL of any member of an existing cluster, to which this node adds itself.
        A proxy requires only NODES or JOIN. See docs/reference/settings.md for the other settings.

        To restore a backup or a snapshot, import data from Redis, or show the cluster's status, use the kvstore tool
        (kvstore --help).
        """;

    /// <summary>Runs the program on the system's clock.</summary>
    public static Task<int> Main(string[] args) => RunAsync(args, time: null);

    /// <summary>Runs the program and returns its exit code.</summary>
    /// <param name="time">Replaces the system's clock, unless it is null.</param>
    public static async Task<int> RunAsync(string[] args, TimeProvider? time)
    {
        switch (args)
        {
            case [HealthCheckCommand.Name]:
                return HealthCheckCommand.Run(defaultPort: 8000, Console.Error);
            case ["--help" or "-h" or "help", ..]:
                await Console.Out.WriteLineAsync(Usage);
                return 0;
            case ["proxy", .. var settings]:
                return await ReportErrorsAsync("proxy", () => RunProxyAsync(settings, time));
            case [("backup" or "snapshot" or "import") and var command, ..]:
                // The arguments are not echoed, because an import's URL can contain a password.
                await Console.Error.WriteLineAsync(
                    $"'{command}' is a command of the kvstore tool. Run 'kvstore {command} --help' for its usage.");
                return 1;
            case [var first, ..] when IsCommandName(first):
                // The rest of the argument may have a password.
                await Console.Error.WriteLineAsync(
                    $"'{first.Split(' ')[0]}' is not a command, and a node runs no script. Give only the settings, "
                    + "each as its own argument, as in `command: --requirepass PASSWORD`. See --help for more.");
                return 1;
            default:
                PrivateFiles.RestrictProcess();
                KeyComparer.RandomizeHashes();
                NativeHeap.LimitRetainedMemory();
                return await ReportErrorsAsync(
                    "node", () => NodeHost.RunAsync(args, time ?? BootTimeProvider.Instance));
        }
    }

    // Settings have the form --NAME=value, /NAME=value or NAME=value.
    private static bool IsCommandName(string argument) =>
        !SettingArguments.IsRedisServer(argument)
        && !argument.Contains('=')
        && !argument.EndsWith(".conf", StringComparison.Ordinal)
        && (argument is [not ('-' or '/'), ..] || (argument is ['/', ..] && argument.LastIndexOf('/') > 0));

    private static async Task RunProxyAsync(string[] args, TimeProvider? time)
    {
        await using var proxy = ProxyApplication.Build(args, ProxyCommands.Classifier, time);
        await proxy.RunServicesAsync();
    }

    private static Task<int> ReportErrorsAsync(string role, Func<Task> run) =>
        ProgramRunner.RunAsync(role, run, e => e is SettingsException or StorageException, Console.Error);
}
