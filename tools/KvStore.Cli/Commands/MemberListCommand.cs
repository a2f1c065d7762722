using KvStore.Cli.Infrastructure;
using KvStore.Client;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore member list</c>: prints the ID, address and role of every member.</summary>
internal sealed class MemberListCommand : ClusterCommand
{
    public MemberListCommand(CliContext context)
        : base("list", "Show the ID, address and role of every member.", context)
    {
        Epilog = """
            Examples:
              kvstore member list
              kvstore member list --json | jq -r '.members[].id'
            """;
        ExitCodes[ExitCode.Success] = "The members are listed.";
        ExitCodes[ExitCode.Failure] = "No node responded, or the secret is wrong.";
        ExitCodes[ExitCode.ProblemsFound] = "The cluster has no leader, so the list may be out of date.";
    }

    /// <summary>Describes the quorum in a sentence such as <c>The cluster has 3 voters. Write quorum: 1.</c></summary>
    public static string Summarize(MembersInfo info)
    {
        var learners = info.Members.Count(member => member.Role == MemberInfo.Learner);
        var replicas = info.Members.Count(member => member.Role == MemberInfo.ReadReplica);
        var voters = info.Members.Count - learners - replicas;
        string[] sizes =
            [.. Count(voters, "voter"), .. Count(learners, "learner"), .. Count(replicas, "read replica")];
        return $"The cluster has {string.Join(" and ", sizes)}. Write quorum: {info.WriteQuorum}.";

        static string[] Count(int count, string noun) => count == 0 ? [] : [$"{count} {noun}{(count == 1 ? "" : "s")}"];
    }

    protected override async Task<ExitCode> ExecuteAsync(CancellationToken cancellationToken)
    {
        var client = CreateClient();
        var info = await client.GetMembersAsync(cancellationToken);
        var status = await client.GetStatusAsync(cancellationToken);
        if (info.Leader is not null && status.Find(info.Leader) is { Status: not null } leader)
        {
            await WarnIfShardAsync(client, leader.Address, cancellationToken);
        }

        WriteResult(info, WriteText);
        return info.Leader is null ? ExitCode.ProblemsFound : ExitCode.Success;
    }

    private static void WriteText(TextWriter output, MembersInfo info)
    {
        var rows = info.Members.Select(member => new[] { member.Id, member.Url ?? "-", member.Role });
        TextTable.Write(output, [["MEMBER", "URL", "ROLE"], .. rows]);
        output.WriteLine();
        if (info.Leader is null)
        {
            output.WriteLine("The cluster has no leader, so this list may be out of date.");
            return;
        }

        var change = info.Changing ? " A change is in progress." : "";
        output.WriteLine($"{Summarize(info)} Leader: {info.Leader}.{change}");
    }
}
