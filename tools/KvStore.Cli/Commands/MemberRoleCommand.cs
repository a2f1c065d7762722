using System.CommandLine;
using KvStore.Cli.Infrastructure;
using KvStore.Client;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore member promote</c> and <c>demote</c>: change a member between read replica and voter.</summary>
internal sealed class MemberRoleCommand : MemberChangeCommand
{
    private readonly Argument<string> _id = CreateIdArgument();
    private readonly bool _promotes;

    private MemberRoleCommand(CliContext context, string name, string description, bool promotes)
        : base(context, name, description)
    {
        _promotes = promotes;
        ExitCodes[ExitCode.Success] = promotes ? "The node is a voter." : "The node is a read replica.";
        ExitCodes[ExitCode.Failure] =
            "It is not a member, the cluster refused the change, or that did not finish in time.";
        AddPositional(_id);
    }

    public static MemberRoleCommand CreatePromote(CliContext context) =>
        new(context, "promote", "Make a read replica a voter.", promotes: true)
        {
            Epilog = """
                The command waits until the node has caught up. Repeating it is safe.

                Examples:
                  kvstore member promote db4
                """,
        };

    public static MemberRoleCommand CreateDemote(CliContext context) =>
        new(context, "demote", "Make a voter a read replica. A leader transfers leadership first.", promotes: false)
        {
            Epilog = """
                The cluster refuses a demotion that would leave it without a quorum, or with
                fewer voting followers than the write quorum. Repeating it is safe.

                Examples:
                  kvstore member demote db4
                """,
        };

    protected override async Task<(MembersInfo Members, string Outcome)> ChangeAsync(
        ClusterClient client, Action liftDefaultLimit, CancellationToken cancellationToken)
    {
        var id = Parsed.GetRequiredValue(_id);
        if (_promotes)
        {
            // Like the wait for a learner, that for a read replica has no default limit once the leader has answered.
            await client.WaitForLeaderAsync(cancellationToken);
            liftDefaultLimit();
        }

        var members = await client.SetVotingAsync(id, _promotes, cancellationToken);
        return _promotes
            ? (await client.WaitForVoterAsync(id, cancellationToken), $"{id} is a voter.")
            : (members, $"{id} is a read replica.");
    }
}
