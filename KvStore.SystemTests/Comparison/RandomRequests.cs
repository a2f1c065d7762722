using KvStore.Node.Redis.Connection;
using KvStore.Node.Redis.Metadata;

namespace KvStore.SystemTests.Comparison;

/// <summary>
/// Makes requests at random: of all commands on keys that both the store and a Redis server have, in the syntax that
/// the server tells of them.
/// </summary>
/// <param name="docs">Its reply to <c>COMMAND DOCS</c>.</param>
/// <param name="functions">What scripts can call there.</param>
internal sealed class RandomRequests(ServerReply docs, string[] functions)
{
    private const string Scripts = "scripting";

    private static readonly string[] Groups =
        ["generic", "string", "bitmap", "hyperloglog", "hash", "list", "set", "sorted-set", "geo", "stream", Scripts];

    private readonly ILookup<string, RequestSyntax> _syntaxes = docs.Items.Chunk(2)
        .Where(static command => Command.Find(Encoding.ASCII.GetBytes(command[0].Text!)) is DataCommand)
        .SelectMany(
            static command => command[1]["subcommands"]?.Items.Chunk(2) ?? [command],
            static (command, part) => new RequestSyntax(
                command[1]["group"]!.Text!, part[0].Text!.ToUpperInvariant(), part[1]["arguments"]?.Items ?? []))
        .Where(static syntax => !KnownDifferences.Commands.Contains(syntax.Name))
        .ToLookup(static syntax => syntax.Group);

    /// <summary>The requests of one seed. Several that stand together are a transaction.</summary>
    public List<string[][]> Make(int seed, int count)
    {
        var random = new Random(seed);
        // A few kinds of values at once: with all of them, most commands would find one that is not theirs.
        string[] groups = ["generic", .. random.GetItems(Groups, random.Next(1, 4))];
        string[][] first =
            [["ZADD", RequestSyntax.SameScores, "0", "", "0", "a", "0", "b", "0", "ba", "0", "c", "0", "é"]];
        return [first, .. Enumerable.Range(0, count).Select(_ =>
            Enumerable.Range(0, random.Next(10) == 0 ? random.Next(2, 5) : 1)
                .Select(_ => MakeOne(random, groups))
                .ToArray())];
    }

    private string[] MakeOne(Random random, string[] groups)
    {
        var group = random.GetItems(random.Next(20) == 0 ? Groups : groups, 1)[0];
        if (group != Scripts)
        {
            var request = random.GetItems([.. _syntaxes[group]], 1)[0].Write(random);
            return KnownDifferences.IsAmbiguous(request) ? MakeOne(random, groups) : request;
        }

        return random.Next(2) == 0 ? ["EVAL", RandomScripts.Make(random, functions), "0"]
            : ["EVAL", random.GetItems(RandomScripts.Callers, 1)[0], "0", .. MakeOne(random, Groups[..^1])];
    }
}
