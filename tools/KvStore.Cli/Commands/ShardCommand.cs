using System.CommandLine;
using System.Security.Cryptography;
using KvStore.Cli.Import;
using KvStore.Cli.Infrastructure;
using KvStore.Cli.Restore;
using KvStore.Client;
using KvStore.Resp;

namespace KvStore.Cli.Commands;

/// <summary>
/// <c>kvstore shard exec</c> and <c>kvstore shard diff</c>. Each shard has its own users, functions and settings. The
/// first command changes them on all shards, and both report what differs.
/// </summary>
internal sealed class ShardCommand : ClusterCommand
{
    private readonly Argument<string[]>? _command;

    private readonly Option<string[]> _skipped =
        new("--skip") { Description = "Leave out a shard that is down. Can be repeated.", HelpName = "name" };

    private ShardCommand(string name, string description, CliContext context, Argument<string[]>? command)
        : base(name, description, context)
    {
        _command = command;
        AddOptions(_skipped);
        ExitCodes[ExitCode.Success] = "All shards have the same users, functions and settings.";
        ExitCodes[ExitCode.Failure] = "A shard is unreachable, or the secret is wrong.";
        ExitCodes[ExitCode.ProblemsFound] = command is null ? "They differ." : "They differ, or the command failed.";
    }

    public static ShardCommand CreateExec(CliContext context)
    {
        var command = new Argument<string[]>("command")
        {
            Description = "A Redis command and its arguments.",
            Arity = ArgumentArity.OneOrMore,
        };
        return new ShardCommand("exec", "Run a Redis command on every shard, and compare the shards.", context, command)
        {
            Arguments = { command },
            Epilog = """
                Nothing is sent unless every shard answers. The change is not atomic: if a
                shard fails meanwhile, run the command again. Put -- before a command that
                has an argument such as -h.

                Examples:
                  kvstore shard exec ACL SETUSER shop on '>password' '~*' +@all -@admin
                  kvstore shard exec FUNCTION LOAD REPLACE "$(cat shop.lua)"
                  kvstore shard exec CONFIG SET maxmemory-db1 512mb
                """,
        };
    }

    public static ShardCommand CreateDiff(CliContext context) =>
        new("diff", "List the users, functions and settings that differ between shards.", context, command: null)
        {
            Epilog = """
                Examples:
                  kvstore shard diff
                  kvstore shard diff --node https://db1:8000 --json
                """,
        };

    /// <summary>Names the users, libraries and settings that are not the same on all shards.</summary>
    public static List<string> ListDifferentItems(List<(string Shard, RespClient Client)> connections) =>
        Compare(connections).ConvertAll(difference => difference.Item);

    protected override async Task<ExitCode> ExecuteAsync(CancellationToken cancellationToken)
    {
        var connections = new List<(string Shard, RespClient Client)>();
        try
        {
            var shards = await ConnectAsync(connections, cancellationToken);
            var variables = await CompareVariablesAsync(shards, cancellationToken);
            var command = _command is null ? null : Parsed.GetRequiredValue(_command);
            var replies = command is null
                ? []
                : connections.ConvertAll(connection => Execute(connection.Shard, connection.Client, command));
            List<Difference> differences = [.. Compare(connections), .. variables];
            WriteResult(new Result(replies, differences), WriteText);
            var hasProblem = differences.Count > 0 || replies.Exists(reply => reply.IsError);
            return hasProblem ? ExitCode.ProblemsFound : ExitCode.Success;
        }
        finally
        {
            connections.ForEach(connection => connection.Client.Dispose());
        }
    }

    private static ShardReply Execute(string shard, RespClient client, string[] command)
    {
        var reply = client.Execute(command);
        return new ShardReply(shard, Format(reply), reply.Kind == ReplyKind.Error);
    }

    private static string Format(Reply reply) => reply switch
    {
        { Items: { } items } => string.Join(' ', items.Select(Format)),
        { Kind: ReplyKind.Integer } => $"{reply.Number}",
        { Kind: ReplyKind.Null } => "(nil)",
        _ => reply.ToText(),
    };

    private static List<Difference> Compare(List<(string Shard, RespClient Client)> connections)
    {
        var shards = connections.ConvertAll(connection => (connection.Shard, Items: ReadItems(connection.Client)));
        var differences =
            from item in shards.SelectMany(shard => shard.Items.Keys).Distinct().Order(StringComparer.Ordinal)
            let versions = shards.GroupBy(shard => shard.Items.GetValueOrDefault(item, "missing"), shard => shard.Shard)
            where versions.Count() > 1
            select new Difference(item, [.. versions.Select(version => new Variant(version.Key, [.. version]))]);
        return [.. differences];
    }

    // A user's rules include the hashes of its passwords, and a library is long, so both are shown as digests.
    private static Dictionary<string, string> ReadItems(RespClient client)
    {
        var items = new Dictionary<string, string>();
        foreach (var user in client.ExecuteOrThrow("ACL", "LIST").Items!)
        {
            items[$"user {user.ToText().Split(' ')[1]}"] = Digest(user.Text);
        }

        foreach (var library in client.ExecuteOrThrow("FUNCTION", "LIST", "WITHCODE").Items!)
        {
            items[$"library {library.Items![1].ToText()}"] = Digest(library.Items[^1].Text);
        }

        var settings = client.ExecuteOrThrow(
            "CONFIG", "GET", "maxmemory*", "notify-keyspace-events", "slowlog-*", "commandlog-*large*", "tcp-keepalive",
            "timeout").Items!;
        foreach (var setting in settings.Chunk(2))
        {
            items[$"setting {setting[0].ToText()}"] = $"'{setting[1].ToText()}'";
        }

        return items;

        static string Digest(ReadOnlyMemory<byte> text) =>
            $"version {Convert.ToHexStringLower(SHA256.HashData(text.Span))[..8]}";
    }

    private static void WriteText(TextWriter output, Result result)
    {
        foreach (var reply in result.Replies)
        {
            output.WriteLine($"{reply.Shard}: {reply.Text}");
        }

        foreach (var (item, variants) in result.Differences)
        {
            var places = variants.Select(variant => $"{variant.Value} on {string.Join(", ", variant.Shards)}");
            output.WriteLine($"The {item} differs: {string.Join("; ", places)}.");
        }

        if (result.Differences is [])
        {
            output.WriteLine("All shards have the same users, functions and settings.");
        }
    }

    // A restored shard returns without any command that could have compared its environment.
    private async Task<List<Difference>> CompareVariablesAsync(
        List<(string Name, ClusterClient Client)> shards, CancellationToken cancellationToken)
    {
        var environments = new List<ShardEnvironment>();
        foreach (var (name, client) in shards)
        {
            try
            {
                var leader = (await client.GetStatusAsync(cancellationToken)).GetReachableLeader().Address;
                var info = await new ShardClient(client.Nodes).GetShardAsync(leader, cancellationToken);
                environments.Add(await ShardEnvironment.ReadAsync(client.Nodes, leader, info, cancellationToken));
            }
            catch (NodeException e)
            {
                Context.WriteWarnings($"The environment variables of {name} were not compared. {e.Message}");
            }
        }

        var differences =
            from environment in environments
            from variable in environment.Variables
            group (environment.Shard, variable.Value) by variable.Key into values
            let variants = values.GroupBy(pair => pair.Value, pair => pair.Shard)
                .Select(shardNames => new Variant(shardNames.Key, [.. shardNames]))
                .ToList()
            where variants.Count > 1
            select new Difference($"variable {values.Key}", variants);
        return [.. differences];
    }

    // Returns the shards that are not skipped.
    private async Task<List<(string Name, ClusterClient Client)>> ConnectAsync(
        List<(string, RespClient)> connections, CancellationToken cancellationToken)
    {
        var client = CreateClient();
        var leader = (await client.GetStatusAsync(cancellationToken)).GetReachableLeader();
        var shards = await FindShardsAsync(client, leader, cancellationToken)
            ?? throw new CliException("The cluster has no shards. Send the command with any Redis client.");
        string[] skipped =
            [.. (Parsed.GetValue(_skipped) ?? []).SelectMany(list => list.Split(',', StringSplitOptions.TrimEntries))];
        var names = shards.ConvertAll(shard => shard.Name);
        if (skipped.Except(names).FirstOrDefault() is { } unknown)
        {
            throw new CliException(
                $"Nothing was sent, because --skip '{unknown}' is none of the shards {string.Join(", ", names)}.");
        }

        shards.RemoveAll(shard => skipped.Contains(shard.Name));
        if (shards is [])
        {
            throw new CliException("Nothing was sent, because --skip names every shard. Skip fewer.");
        }

        Context.WriteWarnings(skipped.Select(name => $"{name} is left out. When it is back, run the command again."));
        foreach (var (name, shard) in shards)
        {
            try
            {
                connections.Add((name, await new ClusterTarget(shard, Context, cancellationToken).ConnectAsync()));
            }
            catch (Exception e) when (e is NodeException or CliException or IOException)
            {
                throw new CliException(
                    $"Nothing was sent, because {name} is not available. {e.Message} To go on without it, pass "
                    + $"--skip {name}.",
                    e);
            }
        }

        return shards;
    }

    private sealed record Result(List<ShardReply> Replies, List<Difference> Differences);

    private sealed record ShardReply(string Shard, string Text, bool IsError);

    private sealed record Difference(string Item, List<Variant> Variants);

    private sealed record Variant(string Value, List<string> Shards);
}
