using System.CommandLine;
using System.CommandLine.Parsing;
using KvStore.Cli.Infrastructure;
using KvStore.Client;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore member add</c>: adds a learner or a read replica, and optionally waits for it.</summary>
internal sealed class MemberAddCommand : MemberChangeCommand
{
    private readonly Argument<string> _id = CreateIdArgument();

    private readonly Argument<Uri?> _url = new("url")
    {
        Description = "The HTTP address at which the other nodes reach it.",
        Arity = ArgumentArity.ExactlyOne,
        CustomParser = ParseUrl,
    };

    private readonly Option<bool> _wait = new("--wait")
    {
        Description = "Wait until the node has caught up. This has no time limit without --max-time.",
    };

    private readonly Option<bool> _readReplica = new("--read-replica")
    {
        Description = "Add a member that serves reads, but never votes, leads or delays a write.",
    };

    public MemberAddCommand(CliContext context)
        : base(context, "add", "Add a node. It is a learner until it has caught up, and then a voter.")
    {
        Epilog = """
            A new node that starts with JOIN adds itself, so this is needed only to add
            back a removed node, or to wait for the promotion. Repeating it is safe.

            Examples:
              kvstore member add db4 http://db4:8000
              kvstore member add db4 http://db4:8000 --wait --max-time 600
              kvstore member add far1 http://far1:8000 --read-replica
            """;
        ExitCodes[ExitCode.Success] = "The node is a member; with --wait, one that has caught up.";
        ExitCodes[ExitCode.Failure] = "The cluster refused the change, or it did not finish in time.";
        AddPositional(_id);
        AddPositional(_url);
        Options.Add(_readReplica);
        Options.Add(_wait);
    }

    protected override async Task<(MembersInfo Members, string Outcome)> ChangeAsync(
        ClusterClient client, Action liftDefaultLimit, CancellationToken cancellationToken)
    {
        var id = Parsed.GetRequiredValue(_id);
        var node = new NodeAddress(id, Parsed.GetValue(_url)!);
        var isReadReplica = Parsed.GetValue(_readReplica);
        var members = await (isReadReplica
            ? client.AddReadReplicaAsync(node, cancellationToken)
            : client.AddMemberAsync(node, cancellationToken));
        if (Parsed.GetValue(_wait))
        {
            liftDefaultLimit();
            members = await (isReadReplica
                ? client.WaitForReadReplicaAsync(id, cancellationToken)
                : client.WaitForVoterAsync(id, cancellationToken));
        }

        if (isReadReplica)
        {
            return (members, $"{id} is a read replica.");
        }

        var isVoter = members.Members.Any(member => member.Id == id && member.Role == MemberInfo.Voter);
        return (members, isVoter ? $"{id} is a voter." : $"Added {id}. It becomes a voter once it has caught up.");
    }

    private static Uri? ParseUrl(ArgumentResult result)
    {
        var text = result.Tokens[0].Value;
        if (NodeAddress.ParseUrl(text) is { } url)
        {
            return url;
        }

        result.AddError($"The node's address must be a URL such as http://db4:8000, not '{text}'.");
        return null;
    }
}
