using System.CommandLine;
using System.CommandLine.Parsing;
using KvStore.Cli.Infrastructure;
using KvStore.Client;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore member sync</c>: adds and removes members until they match a list.</summary>
internal sealed class MemberSyncCommand : MemberChangeCommand
{
    private const string DefaultWriteQuorum = "default";
    private const string NoReplicas = "none";

    private readonly Argument<string> _members = new("members")
    {
        Description = "All voters that the cluster is to have, in the form of NODES: id=url,id=url,...",
    };

    private readonly Option<string?> _writeQuorum = new("--write-quorum")
    {
        Description = $"The write quorum that the cluster is to have: a number, or '{DefaultWriteQuorum}' for half of "
            + "the nodes at every size. Without this option, the setting is unchanged.",
        HelpName = "followers",
    };

    private readonly Option<string?> _readReplicas = new("--read-replicas")
    {
        Description = $"All read replicas that the cluster is to have, in the same form, or '{NoReplicas}'. Default: "
            + "READ_REPLICAS. Without either, read replicas that are not listed as voters are left alone.",
        HelpName = "members",
    };

    private readonly Option<bool> _skipCatchUp = new("--skip-catch-up")
    {
        Description = "Do not wait until the new members are voters, and do not raise a chosen write quorum.",
    };

    public MemberSyncCommand(CliContext context)
        : base(context, "sync", "Add and remove nodes until the members match a list.")
    {
        Epilog = """
            Adds the missing nodes, waits until all listed nodes are voters, removes every
            voter and learner that is not listed, and sets the write quorum. The wait has
            no time limit without --max-time. A member of the wrong kind is promoted or
            demoted. Repeating the command is safe.

            Examples:
              kvstore member sync db1=http://db1:8000,db2=http://db2:8000,db4=http://db4:8000
              kvstore member sync db1=http://db1:8000 --write-quorum default
            """;
        ExitCodes[ExitCode.Success] = "The members match the list.";
        ExitCodes[ExitCode.Failure] = "The cluster refused a change, or it did not finish in time.";
        AddPositional(_members);
        Options.Add(_writeQuorum);
        Options.Add(_readReplicas);
        Options.Add(_skipCatchUp);
        Validators.Add(Validate);
    }

    protected override async Task<(MembersInfo Members, string Outcome)> ChangeAsync(
        ClusterClient client, Action liftDefaultLimit, CancellationToken cancellationToken)
    {
        var wanted = NodeAddress.ParseList(Parsed.GetRequiredValue(_members))!;
        var replicas = GetReadReplicas(wanted);
        var quorumText = Parsed.GetValue(_writeQuorum) ?? "";
        var writeQuorum = IsDefault(quorumText) ? wanted.Count / 2 : (int?)ValueParser.ParseInteger(quorumText);
        var goal = new MembershipGoal(wanted, IsSurplus, writeQuorum)
        {
            ReadReplicas = replicas ?? [],
            UsesDefaultWriteQuorum = IsDefault(quorumText),
            SkipsCatchUp = Parsed.GetValue(_skipCatchUp),
        };
        client.WaitsForStartup = true;
        var reconciler = new MembershipReconciler(client, Context.Error.WriteLine) { OnCatchingUp = liftDefaultLimit };
        return (await reconciler.ReconcileAsync(goal, cancellationToken), "The members match the list.");

        bool IsSurplus(MemberInfo member) => (replicas is not null || !member.IsReadReplica)
            && wanted.Concat(replicas ?? []).All(node => node.Id != member.Id);
    }

    private static bool IsDefault(string quorum) => ValueParser.ParseName(quorum, DefaultWriteQuorum) is not null;

    private IReadOnlyList<NodeAddress>? GetReadReplicas(IReadOnlyList<NodeAddress> voters) =>
        (Parsed.GetValue(_readReplicas) ?? Context.GetVariable("READ_REPLICAS")) switch
        {
            null => null,
            var word when ValueParser.ParseName(word, NoReplicas) is not null => [],
            var list when NodeAddress.ParseList(list) is { } nodes
                && !nodes.IntersectBy(voters.Select(voter => voter.Id), node => node.Id).Any() => nodes,
            var list => throw new SettingsException(
                [$"The read replicas must be '{NoReplicas}', or a list such as far1=http://far1:8000 that has none of "
                    + $"the voters, not '{list}'."]),
        };

    private void Validate(CommandResult result)
    {
        if (result.GetResult(_members)?.Tokens is not [{ Value: var list }])
        {
            return;
        }

        if (NodeAddress.ParseList(list) is not { } nodes)
        {
            result.AddError($"The members must be a list of 1 to {NodeAddress.MaxCount} distinct nodes, such as "
                + $"db1=http://db1:8000,db2=http://db2:8000, not '{list}'.");
            return;
        }

        var max = nodes.Count - 1;
        var min = Math.Min(1, max);
        if (result.GetResult(_writeQuorum)?.Tokens is [{ Value: var text }]
            && !IsDefault(text)
            && !(ValueParser.ParseInteger(text) is { } quorum && quorum >= min && quorum <= max))
        {
            result.AddError($"--write-quorum must be from {min} to {max} for these members, or '{DefaultWriteQuorum}', "
                + $"not '{text}'.");
        }
    }
}
