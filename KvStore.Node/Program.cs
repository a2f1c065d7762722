using KvStore.Node;
using KvStore.ServiceDefaults.Hosting;
using KvStore.Storage;
using Microsoft.Extensions.Options;

const string Usage = """
    KvStore.Node runs one node of a replicated key-value store. Variables of the environment say which; each can also be
    given as an argument, such as --NODE_ID=leader. docs/operations.md lists them.

      KvStore.Node [--NAME=value ...]                 runs a node: NODE_ID is its name, and NODES names all of them, such as
                                                      leader=http://localhost:8000,follower1=http://localhost:8001,...
      KvStore.Node snapshot save --node URL PATH      saves everything that a running node holds to a file, while writes go on;
                                                      CLUSTER_SECRET or CLUSTER_SECRET_FILE has the secret
      KvStore.Node snapshot save --data DIR PATH      the same from the DATA_DIR of a stopped node, when too few are left
      KvStore.Node snapshot restore PATH --data DIR   makes a DATA_DIR of it, on which the first node in NODES founds a new
                                                      cluster with the others, whose folders are empty
      KvStore.Node import SOURCE --to TARGET          moves what a Redis or a Valkey has to a cluster, while both are in use, and compares
                                                      them at the end. SOURCE is an address, such as redis://user:password@host:6379,
                                                      or an RDB file, and TARGET that of any node. --once: does not wait for changes
      KvStore.Node --health-check                     exits with 0 when the node on this machine is healthy, and with 1 otherwise
      KvStore.Node --help
    """;

switch (args)
{
    case [HealthCheckCommand.Name]:
        return HealthCheckCommand.Run(defaultPort: 8000, Console.Error);
    case ["--help" or "-h" or "help", ..]:
        await Console.Out.WriteLineAsync(Usage);
        return 0;
    case [[not ('-' or '/'), ..] word, ..] when !word.Contains('='):
        await Console.Error.WriteLineAsync($"'{word}' is not a command.{Environment.NewLine}{Usage}");
        return 1;
    default:
        return await RunNodeAsync(args);
}

static async Task<int> RunNodeAsync(string[] args)
{
    try
    {
        await using var node = NodeApplication.Build(args);
        await node.RunAsync();
        return Environment.ExitCode;
    }
    catch (OperationCanceledException)
    {
        return 0; // Told to stop while it was still starting.
    }
    catch (Exception e)
        when (e is OptionsValidationException or StorageException or IOException or UnauthorizedAccessException)
    {
        // The person at the console can mend these; a stack trace would only hide what to do.
        var faults = e is OptionsValidationException invalid
            ? string.Join(Environment.NewLine, invalid.Failures)
            : e.Message;
        await Console.Error.WriteLineAsync($"The node cannot start.{Environment.NewLine}{faults}");
        return 1;
    }
}
