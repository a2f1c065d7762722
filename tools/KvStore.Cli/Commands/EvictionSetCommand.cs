using System.CommandLine;
using KvStore.Cli.Infrastructure;
using KvStore.Client;
using KvStore.Storage;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore eviction set</c>: changes a limit or a policy, like <c>CONFIG SET</c>.</summary>
internal sealed class EvictionSetCommand : ClusterCommand
{
    private readonly Option<int?> _database =
        NumberOption.CreateDatabase("--db", "The database to change.", "--database");

    // Without a database, a mistake could put a job queue at risk, so that has to be asked for.
    private readonly Option<bool> _isShared = new("--shared")
    {
        Description = "Change the setting of all databases that have none of their own.",
    };

    private readonly Option<string?> _maxMemory =
        CreateOption("--maxmemory", "The limit, such as 512mb, or 0 for none.", isPolicy: false);

    private readonly Option<string?> _policy =
        CreateOption("--policy", "The eviction policy, such as allkeys-lru or noeviction.", isPolicy: true);

    public EvictionSetCommand(CliContext context)
        : base("set", "Set the limit or the eviction policy of a database.", context)
    {
        Epilog = """
            Keys beyond the limit are deleted at once if the policy allows it. The value
            'default' returns to what the nodes' environment says.

            Examples:
              kvstore eviction set --db 1 --maxmemory 512mb --policy allkeys-lru
              kvstore eviction set --db 1 --maxmemory default --policy default
            """;
        ExitCodes[ExitCode.Success] = "The change is committed.";
        ExitCodes[ExitCode.Failure] = "The cluster has no leader, or the secret is wrong.";
        AddOptions(_database, _isShared, _maxMemory, _policy);
        RejectTogether(_database, _isShared);
        RequireEither(_database, _isShared);
        RequireEither(_maxMemory, _policy);
    }

    protected override async Task<ExitCode> ExecuteAsync(CancellationToken cancellationToken)
    {
        var client = CreateClient();
        var leader = (await client.GetStatusAsync(cancellationToken)).GetReachableLeader();
        await WarnIfShardAsync(client, leader.Address, cancellationToken);
        var change = new EvictionChange(
            Parsed.GetValue(_database),
            Parsed.GetValue(_maxMemory),
            Parsed.GetValue(_policy),
            Parsed.GetValue(_isShared));
        var info = await client.Nodes.SetEvictionAsync(leader.Address, change, cancellationToken);
        WriteResult(info, EvictionShowCommand.WriteText);
        return ExitCode.Success;
    }

    private static Option<string?> CreateOption(string name, string description, bool isPolicy)
    {
        var parameter = new EvictionParameter(Database: null, isPolicy);
        return isPolicy
            ? ValueOption.Create(name, description, "name", parameter.Expected, Parse, "--maxmemory-policy")
            : ValueOption.Create(name, description, "size", parameter.Expected, Parse);

        string? Parse(string text) =>
            Settings.Find(parameter.VariableName)!.Normalize(text) is { } value && parameter.IsValid(value)
                ? value
                : null;
    }

    private void RequireEither(Option first, Option second) => Validators.Add(result =>
    {
        if (result.GetResult(first) is null or { Implicit: true }
            && result.GetResult(second) is null or { Implicit: true })
        {
            result.AddError($"Specify {first.Name} or {second.Name}.");
        }
    });
}
