namespace KvStore.Node.Redis;

/// <summary>
/// The kind of permission that a user lacks. Later members are more specific, and are preferred when several selectors
/// deny a request. <c>ACL LOG</c> reports the names in lower case.
/// </summary>
internal enum DenialReason
{
    Command,
    Key,
    Channel,
}

/// <summary>Explains why a user may not execute a request.</summary>
/// <param name="Subject">The name of the command, or an excerpt of the key or channel.</param>
internal sealed record AclDenial(DenialReason Reason, string Subject)
{
    /// <summary>The reason as <c>ACL LOG</c> reports it.</summary>
    public string ReasonName => Reason.ToString().ToLowerInvariant();

    /// <summary>Returns the message for the denied client, which does not name the key or channel.</summary>
    public string DescribeRedacted(User user) =>
        Reason == DenialReason.Command ? Describe(user) : $"No permissions to access a {ReasonName}";

    /// <summary>Returns the full message, as in the reply to <c>ACL DRYRUN</c>.</summary>
    public string Describe(User user) => Reason == DenialReason.Command
        ? $"User {user.Name} has no permissions to run the '{Subject}' command"
        : $"User {user.Name} has no permissions to access the '{Subject}' {ReasonName}";
}
