using System.CommandLine;
using KvStore.Cli.Infrastructure;
using KvStore.Client;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore member remove</c>: removes a member, and returns when its node can be stopped.</summary>
internal sealed class MemberRemoveCommand : MemberChangeCommand
{
    private readonly Argument<string> _id = CreateIdArgument();

    public MemberRemoveCommand(CliContext context)
        : base(context, "remove", "Remove a node. If it is the leader, it transfers leadership first.")
    {
        Epilog = """
            The node does not have to be running. The cluster refuses a removal that would
            leave it without a quorum, or with fewer followers than the write quorum.

            Examples:
              kvstore member remove db4
            """;
        ExitCodes[ExitCode.Success] = "The node is removed, and can be stopped.";
        ExitCodes[ExitCode.Failure] =
            "It is not a member, the cluster refused the change, or that did not finish in time.";
        AddPositional(_id);
    }

    protected override async Task<(MembersInfo Members, string Outcome)> ChangeAsync(
        ClusterClient client, Action liftDefaultLimit, CancellationToken cancellationToken)
    {
        var id = Parsed.GetRequiredValue(_id);
        return (await client.RemoveMemberAsync(id, cancellationToken), $"Removed {id}.");
    }
}
