using System.CommandLine;
using KvStore.Cli.Infrastructure;
using KvStore.Client;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore recover</c>: makes a new cluster of the nodes that have survived a lost majority.</summary>
internal sealed class RecoverCommand : ClusterCommand
{
    private const string NoValue = "-";
    private const string NoMembers = "none";

    private readonly Option<string?> _from = new("--from")
    {
        Description = "The survivor whose log the new cluster keeps. Default: the one with the most recent log.",
        HelpName = "node-id",
    };

    private readonly Option<string?> _stopped = new("--stopped")
    {
        Description = "Confirm that these members are stopped, and will not start with their data. Name all that do "
            + $"not answer, separated by commas, or '{NoMembers}'. Without this option, nothing is changed.",
        HelpName = "node-ids",
    };

    private readonly Option<bool> _ignoreBackups = new("--ignore-backups")
    {
        Description = "Go on without the writes that only the backups have, as when those are lost too.",
    };

    public RecoverCommand(CliContext context)
        : base("recover", "Make a new cluster of the survivors, after half of the voters or more are lost.", context)
    {
        Epilog = """
            Shows the survivors' positions, and what may be lost. Any survivor will do, a read
            replica too. It first takes from the backups the writes that it lacks. If the
            others are only cut off and still run, they go on serving their clients, and you
            get two clusters that disagree.

            Examples:
              kvstore recover --node http://far1:8000
              kvstore recover --node http://far1:8000 --stopped db1,db2,db3
            """;
        ExitCodes[ExitCode.Success] = "The new cluster has a leader.";
        ExitCodes[ExitCode.Failure] = "The cluster is not lost, cannot be recovered, or a node did not move in time.";
        ExitCodes[ExitCode.ProblemsFound] = "The cluster can be recovered, and --stopped is missing.";
        AddOptions(_from, _stopped, _ignoreBackups);
    }

    protected override async Task<ExitCode> ExecuteAsync(CancellationToken cancellationToken)
    {
        var recovery = new RecoveryClient(CreateClient());
        var survivors = await recovery.FindSurvivorsAsync(cancellationToken);
        var plan = RecoveryPlan.Create(survivors, Parsed.GetValue(_from), Guid.NewGuid());
        plan = plan with { Request = plan.Request with { IgnoresBackups = Parsed.GetValue(_ignoreBackups) } };
        var archive = await FindArchiveAsync(recovery, plan, cancellationToken);
        var stopped = Parsed.GetValue(_stopped);
        var isNone = ValueParser.ParseName(stopped ?? "", NoMembers) is not null;
        var stoppedIds = isNone && plan.Missing.All(member => member.Id != stopped)
            ? []
            : stopped?.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
        RecoveryPlan.ThrowIfMisnamed(stoppedIds ?? [], survivors);
        var isConfirmed = stoppedIds is not null;
        if (!IsJson)
        {
            WritePlan(Context.Output, plan, survivors, archive);
        }

        if (stoppedIds is not null)
        {
            plan.ThrowUnlessStopped(stoppedIds);
            await recovery.RecoverAsync(plan, cancellationToken);
        }

        var result = new
        {
            Recovered = isConfirmed,
            OldClusterId = plan.Request.ClusterId,
            ClusterId = isConfirmed ? plan.Request.NewClusterId : null,
            plan.Request.Source,
            LastIndex = archive is not null && plan.Source.IsBehind(archive)
                ? archive.LastIndex
                : plan.Source.LastIndex,
            Archive = archive,
            plan.HasEnoughVoters,
            Missing = plan.Missing.Select(member => member.Id),
            LeftOut = plan.LeftOut.Select(node => node.Id),
            Survivors = survivors,
        };
        WriteResult(result, "", isConfirmed ? DescribeSuccess(plan) : DescribeConfirmation(plan));
        return isConfirmed ? ExitCode.Success : ExitCode.ProblemsFound;
    }

    // Returns null if the backups play no part.
    private static async Task<ArchiveInfo?> FindArchiveAsync(
        RecoveryClient recovery, RecoveryPlan plan, CancellationToken cancellationToken)
    {
        try
        {
            return plan.IsStarted || plan.Request.IgnoresBackups == true
                ? null
                : await recovery.GetArchiveAsync(plan.Source, cancellationToken);
        }
        catch (NodeException e)
        {
            throw new CliException(
                $"{plan.Source.Id} cannot read the backups, which may have writes that it lacks. {e.Message} Nothing "
                + "was changed. Repeat the command when they are back, or add --ignore-backups.",
                e);
        }
    }

    private static void WritePlan(TextWriter output, RecoveryPlan plan, SurvivorInfo[] survivors, ArchiveInfo? archive)
    {
        var rows = plan.Members
            .Select(member => member.Id)
            .Union(survivors.Select(node => node.Id))
            .Select(id => FormatRow(plan, id, Array.Find(survivors, node => node.Id == id)));
        TextTable.Write(output, [["NODE", "ZONE", "ROLE", "LAST ENTRY", "WRITTEN AT", "COMMITTED", "PLAN"], .. rows]);
        output.WriteLine();
        output.WriteLine(DescribeLoss(plan, archive));
        if (plan.LeftOut.Count > 0)
        {
            output.WriteLine(
                $"Stop {string.Join(", ", plan.LeftOut.Select(node => node.Id))} too. A node is left out if it is "
                + $"damaged, is no member, or has committed writes that {plan.Source.Id} lacks, which are then lost.");
        }
    }

    private static string[] FormatRow(RecoveryPlan plan, string id, SurvivorInfo? node)
    {
        var member = plan.Members.FirstOrDefault(member => member.Id == id);
        var fate = node switch
        {
            null => "does not answer",
            _ when node == plan.Source => "keeps its log, and leads",
            _ when plan.LeftOut.Contains(node) => "is left out",
            _ => $"follows {plan.Source.Id}",
        };
        return
        [
            id,
            member?.Zone ?? NoValue,
            member?.Role ?? PolledNode.NoMember,
            node is null ? NoValue : $"{node.LastPosition.Term}-{node.LastIndex}",
            node?.LastEntryTime is { } time ? FormatTime(time) : NoValue,
            node is null ? NoValue : $"{node.CommitIndex}",
            fate,
        ];
    }

    private static string FormatTime(DateTime time) =>
        time.ToString("yyyy-MM-dd HH:mm:ss.fff'Z'", CultureInfo.InvariantCulture);

    private static string DescribeLoss(RecoveryPlan plan, ArchiveInfo? archive)
    {
        var source = plan.Source;
        if (plan.IsStarted)
        {
            return $"{source.Id} has already been recovered, and other survivors have yet to follow it.";
        }

        var isBehind = archive is not null && source.IsBehind(archive);
        var backups = archive switch
        {
            null => "The backups are ignored.",
            { Location: null } => $"{source.Id} has no BACKUP_URL, so it cannot take writes from any backups.",
            _ when isBehind => $"The backups in {archive.Location} are ahead, and {source.Id} catches up with them.",
            _ => $"The backups in {archive.Location} have no write that {source.Id} lacks.",
        };
        var lastIndex = isBehind ? archive!.LastIndex : source.LastIndex;
        var lastTime = isBehind ? archive!.LastEntryTime : source.LastEntryTime;
        var time = lastTime is { } written ? $", written at {FormatTime(written)}," : "";
        var loss = $"{backups}{Environment.NewLine}Any write after entry {lastIndex}{time} is lost";
        return plan.HasEnoughVoters
            ? $"{loss}. Too few voters are missing to have acknowledged one, unless they have lowered the write quorum "
                + $"of {source.WriteQuorum} or changed the members without the survivors."
            : $"{loss}, even if it was acknowledged.";
    }

    private static string DescribeConfirmation(RecoveryPlan plan)
    {
        var ids = plan.Missing.Select(member => member.Id).ToList();
        return ids is []
            ? $"Nothing was changed. To go on, repeat the command with --stopped {NoMembers}."
            : $"Nothing was changed. Make sure that {string.Join(", ", ids)} cannot run: an old majority still serves "
                + $"whoever reaches it. Then repeat the command with --stopped {string.Join(',', ids)}.";
    }

    private static string DescribeSuccess(RecoveryPlan plan) =>
        $"{plan.Source.Id} is a voter, and leads the new cluster {plan.Request.NewClusterId}. To make that redundant "
        + "again, start nodes with an empty DATA_DIR and JOIN. If you had chosen a write quorum, set it again."
        + (plan.Source.Shard is { } shard
            ? $" {shard} serves once the other shards have accepted it as restored: see 'kvstore status'."
            : "");
}
