using KvStore.Resp;

namespace KvStore.Cli.Import;

/// <summary>The result of an import of ACL users. <c>--json</c> serializes this type.</summary>
/// <param name="Users">The names of the users that every shard of the target has accepted.</param>
internal sealed record UserReport(List<string> Users, List<ReportItem> Missing, List<ReportItem> Skipped)
{
    public bool Complete => Missing.Count == 0;

    public static void WriteText(TextWriter output, UserReport report)
    {
        ReportItem.WriteList(output, "Skipped:", report.Skipped);
        ReportItem.WriteList(output, "The target is missing:", report.Missing);
        var names = PrintableText.Escape(Encoding.UTF8.GetBytes(string.Join(", ", report.Users)));
        output.WriteLine(report.Users is [] ? "No user was imported." : $"Imported the users {names}.");
    }
}

/// <summary>Creates ACL users in every shard of a target, in place of those with their names.</summary>
internal static class UserImporter
{
    /// <exception cref="IOException">The target is unavailable.</exception>
    public static UserReport Import(List<AclUser> users, ImportTarget target, CancellationToken cancellationToken)
    {
        // A connection stays logged in when its user changes, but a new one might be refused.
        var connections = target.Shards.Select(shard => new TargetConnection(shard, cancellationToken)).ToList();
        var report = new UserReport([], [], []);
        try
        {
            foreach (var user in users.OrderBy(user => user.IsDefault))
            {
                if (user.IsOpenDefault)
                {
                    report.Skipped.Add(Describe(user, "it has no password, and would open the target to everyone"));
                }
                else if (user.IsDefault && !report.Complete)
                {
                    report.Missing.Add(Describe(user, "it could lock you out while other users are missing"));
                }
                else if (connections.ConvertAll(connection => Write(connection, user)).Find(error => error is not null)
                    is { } error)
                {
                    report.Missing.Add(Describe(user, error));
                }
                else
                {
                    report.Users.Add(user.Name);
                }
            }

            return report;
        }
        finally
        {
            connections.ForEach(connection => connection.Dispose());
        }
    }

    // Returns the target's error, after which the user is unchanged.
    private static string? Write(TargetConnection connection, AclUser user)
    {
        string[] words = ["ACL", "SETUSER", user.Name, "reset", .. user.Rules];
        var reply = connection.Send(RespClient.Command(string.Join(' ', words)))[0];
        return reply.Kind == ReplyKind.Error ? reply.ToText() : null;
    }

    private static ReportItem Describe(AclUser user, string reason) =>
        new(Database: null, $"the user {user.Name}: {reason}");
}
