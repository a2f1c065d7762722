using System.CommandLine;
using System.CommandLine.Parsing;
using KvStore.Cli.Cluster;
using KvStore.Cli.Infrastructure;
using KvStore.Client.Api;
using KvStore.Client.Configuration;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore member sync</c>: adds and removes members until they match a list.</summary>
internal sealed class MemberSyncCommand : MemberChangeCommand
{
    private readonly CliContext _context;

    private readonly Argument<string> _members = new("members")
    {
        Description = "All members that the cluster is to have, in the form of NODES: id=url,id=url,...",
    };

    private readonly Option<int?> _writeQuorum = new("--write-quorum")
    {
        Description = "The write quorum that the cluster is to have; 0 for a single node. Default: unchanged.",
        HelpName = "followers",
    };

    private readonly Option<bool> _skipCatchUp = new("--skip-catch-up")
    {
        Description = "Do not wait until the new members are voters, and do not raise the write quorum.",
    };

    public MemberSyncCommand(CliContext context)
        : base(context, "sync", "Add and remove nodes until the members match a list.")
    {
        _context = context;
        Epilog = """
            Adds the missing nodes, waits until all listed nodes are voters, removes every
            member that is not listed, and sets the write quorum. The wait has no time limit
            without --max-time. Repeating the command is safe.

            Examples:
              kvstore member sync db1=http://db1:8000,db2=http://db2:8000,db4=http://db4:8000
              kvstore member sync db1=http://db1:8000 --write-quorum 0

            Exit codes:
              0  The members match the list.
              1  The cluster refused a change, or it did not finish in time.
              2  Invalid usage.
            """;
        WaitsForStartup = true;
        AddPositional(_members);
        Options.Add(_writeQuorum);
        Options.Add(_skipCatchUp);
        Validators.Add(Validate);
    }

    protected override async Task<(MembersInfo Members, string Outcome)> ChangeAsync(
        MembershipClient client, ParseResult parseResult, Action liftDefaultLimit, CancellationToken cancellationToken)
    {
        var wanted = NodeAddress.ParseList(parseResult.GetRequiredValue(_members))!;
        var waitsForVoters = !parseResult.GetValue(_skipCatchUp);

        // The changes are planned once, so that a run which is still waiting never undoes those of a later one.
        var current = await client.ListOnLeaderAsync(cancellationToken);
        var staying = current.Members.Where(member => member.Role != MemberInfo.Leaving).Select(member => member.Id);
        var surplus = current.Members.Select(member => member.Id).Except(wanted.Select(node => node.Id)).ToList();
        foreach (var node in wanted.ExceptBy(staying, node => node.Id))
        {
            await client.AddAsync(node.Id, node.Address, cancellationToken);
            _context.Error.WriteLine($"Added {node.Id}.");
        }

        if (waitsForVoters)
        {
            liftDefaultLimit();
            foreach (var node in wanted)
            {
                await client.WaitForVoterAsync(node.Id, cancellationToken);
            }
        }

        // An earlier removal of the leader could hand leadership to a node that is about to be removed too.
        var writeQuorum = parseResult.GetValue(_writeQuorum);
        foreach (var id in surplus.OrderBy(id => id == current.Leader))
        {
            await PrepareRemovalAsync(client, writeQuorum, cancellationToken);
            await client.RemoveAsync(id, cancellationToken);
            _context.Error.WriteLine($"Removed {id}.");
        }

        var members = await client.ListOnLeaderAsync(cancellationToken);
        if (writeQuorum is > 0 and int quorum
            && (quorum < members.WriteQuorum || (quorum > members.WriteQuorum && waitsForVoters)))
        {
            await SetWriteQuorumAsync(client, members, quorum, cancellationToken);
            members = await client.ListOnLeaderAsync(cancellationToken);
        }

        return (members, "The members match the list.");
    }

    // The write quorum falls in step with the voters, because any removal can be refused. With that of a smaller
    // cluster, a leader that is cut off with a few followers would acknowledge writes that it cannot commit.
    private async Task PrepareRemovalAsync(MembershipClient client, int? wanted, CancellationToken cancellationToken)
    {
        if (wanted is null)
        {
            return;
        }

        var members = await client.ListOnLeaderAsync(cancellationToken);
        var followers = members.Members.Count(member => member.Role != MemberInfo.Learner) - 1;

        // Only the cluster itself changes the write quorum to 0, when it has a single voter.
        var quorum = Math.Max(Math.Max(wanted.Value, 1), followers / 2);
        if (quorum < members.WriteQuorum)
        {
            await SetWriteQuorumAsync(client, members, quorum, cancellationToken);
        }
    }

    private async Task SetWriteQuorumAsync(
        MembershipClient client, MembersInfo current, int quorum, CancellationToken cancellationToken)
    {
        await client.SetWriteQuorumAsync(quorum, cancellationToken);
        _context.Error.WriteLine($"Changed the write quorum from {current.WriteQuorum} to {quorum}.");
    }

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
            && !(int.TryParse(text, CultureInfo.InvariantCulture, out var quorum) && quorum >= min && quorum <= max))
        {
            result.AddError($"--write-quorum must be from {min} to {max} for these members, not '{text}'.");
        }
    }
}
