using KvStore.Commands;
using KvStore.Node.Redis;

namespace KvStore.SystemTests.Comparison;

/// <summary>
/// Generates random requests for every data command that both KvStore and Redis implement, from Redis's own description
/// of its syntax.
/// </summary>
/// <param name="docs">Redis's reply to <c>COMMAND DOCS</c>.</param>
/// <param name="functions">The Lua functions that generated scripts may call.</param>
internal sealed class RandomRequests(ServerReply docs, string[] functions)
{
    private const string ScriptingGroup = "scripting";

    private static readonly string[] Groups =
        [
            "generic", "string", "bitmap", "hyperloglog", "hash", "list", "set", "sorted-set", "geo", "stream",
            ScriptingGroup
        ];

    // A command is listed several times to be chosen more often.
    private static readonly string[] DatabaseCommands =
        ["SELECT", "SELECT", "SELECT", "MOVE", "MOVE", "MOVE", "COPY", "COPY", "SWAPDB", "SWAPDB", "FLUSHDB"];

    private readonly ILookup<string, RequestSyntax> _syntaxes = docs.Items.Chunk(2)
        .Where(static command => BuiltInCommands.Table.Find(Encoding.ASCII.GetBytes(command[0].Text!)) is DataCommand)
        .SelectMany(
            static command => command[1]["subcommands"]?.Items.Chunk(2) ?? [command],
            static (command, variant) => new RequestSyntax(
                command[1]["group"]!.Text!, variant[0].Text!.ToUpperInvariant(), variant[1]["arguments"]?.Items ?? []))
        .Where(static syntax => syntax.Name is not ("WAIT" or "WAITAOF")) // These depend on replicas, not on data.
        .Where(static syntax => !KnownDifferences.ExcludedCommands.Contains(syntax.Name))
        .OrderBy(static syntax => syntax.Name, StringComparer.Ordinal) // Redis lists them differently at every start.
        .ToLookup(static syntax => syntax.Group);

    /// <summary>
    /// Generates the steps for one seed, followed by reads of the final state. A step with several requests is a
    /// transaction.
    /// </summary>
    public List<string[][]> Generate(int seed, int count)
    {
        var random = new Random(seed);
        // Each seed uses only a few data types. With all of them, most commands would fail with WRONGTYPE.
        string[] groups = ["generic", .. random.GetItems(Groups, random.Next(1, 4))];
        var keyspace = RandomKeyspace.Create(random);
        string[][] setup =
            [["ZADD", RequestSyntax.EqualScoresKey, "0", "", "0", "a", "0", "b", "0", "ba", "0", "c", "0", "é"]];
        return
        [
            setup,
            .. Enumerable.Range(0, count).Select(_ => GenerateStep(random, groups, keyspace)),
            .. keyspace.GetFinalReads().Select(read => new[] { read }),
        ];
    }

    private string[][] GenerateStep(Random random, string[] groups, RandomKeyspace keyspace)
    {
        var requestCount = random.Next(10) == 0 ? random.Next(2, 5) : 1;
        return [.. Enumerable.Range(0, requestCount).Select(_ => GenerateRequest(random, groups, keyspace))];
    }

    private string[] GenerateRequest(Random random, string[] groups, RandomKeyspace keyspace)
    {
        var hasDatabases = keyspace.Databases.Length > 1;
        if (hasDatabases && random.Next(5) == 0)
        {
            var name = random.GetItems(DatabaseCommands, 1)[0];
            return _syntaxes.SelectMany(group => group).First(syntax => syntax.Name == name).Generate(random, keyspace);
        }

        var group = random.GetItems(random.Next(20) == 0 ? Groups : groups, 1)[0];
        if (group != ScriptingGroup)
        {
            var request = random.GetItems([.. _syntaxes[group]], 1)[0].Generate(random, keyspace);
            return KnownDifferences.IsNondeterministic(request) ? GenerateRequest(random, groups, keyspace) : request;
        }

        if (random.Next(2) == 0)
        {
            var script = random.Next(3) == 0
                ? RandomScripts.GenerateWithNumber(random)
                : RandomScripts.Generate(random, functions);
            return ["EVAL", script, "0"];
        }

        var wrapper = random.GetItems(RandomScripts.CommandWrappers, 1)[0];
        if (hasDatabases && random.Next(2) == 0)
        {
            wrapper = $"redis.call('SELECT', {random.GetItems(keyspace.Databases, 1)[0]}) {wrapper}";
        }

        var nonScriptingGroups = Groups[..^1];
        return ["EVAL", wrapper, "0", .. GenerateRequest(random, nonScriptingGroups, keyspace)];
    }
}
