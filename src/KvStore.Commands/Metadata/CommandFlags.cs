namespace KvStore.Commands;

/// <summary>
/// The properties of a command. The members up to <see cref="MovableKeys"/> are Redis's command flags, which
/// <c>COMMAND</c> reports; the others are not reported.
/// </summary>
[Flags]
public enum CommandFlags
{
    /// <summary>No flag.</summary>
    None = 0,

    /// <summary>The command may modify data, so only the leader executes it.</summary>
    Write = 1 << 0,

    /// <summary>The command reads keys and modifies nothing.</summary>
    ReadOnly = 1 << 1,

    /// <summary>
    /// The command adds data, so the quota applies to it. A handler can exempt a case that adds none by clearing
    /// <c>DataGrowth.IsAddingData</c>.
    /// </summary>
    DenyOom = 1 << 2,

    /// <summary>The command is administrative. Implies @admin, @dangerous and <see cref="SkipMonitor"/>.</summary>
    Admin = 1 << 3,

    /// <summary>The command belongs to pub/sub. Read-only scripts cannot call it.</summary>
    PubSub = 1 << 4,

    /// <summary>Scripts cannot call the command.</summary>
    NoScript = 1 << 5,

    /// <summary>The command may block the client. Its duration is not measured.</summary>
    Blocking = 1 << 6,

    /// <summary>Redis allows the command while it loads its data. KvStore only reports the flag.</summary>
    Loading = 1 << 7,

    /// <summary>The command is allowed on a node with stale data, such as a leader without a quorum.</summary>
    Stale = 1 << 8,

    /// <summary>The command is in @fast rather than @slow.</summary>
    Fast = 1 << 9,

    /// <summary>
    /// An unauthenticated client may send the command, and no ACL rule can deny it. Implies <see cref="SkipMonitor"/>.
    /// </summary>
    NoAuth = 1 << 10,

    /// <summary>
    /// The positions of the keys depend on the arguments. Usually derived from <see cref="KeySpec"/>.
    /// </summary>
    MovableKeys = 1 << 11,

    /// <summary>
    /// The command executes immediately between <c>MULTI</c> and <c>EXEC</c> instead of being queued.
    /// </summary>
    NeverQueued = 1 << 12,

    /// <summary>A RESP2 client may send the command while it has subscriptions.</summary>
    AllowedWhileSubscribed = 1 << 13,

    /// <summary>
    /// Redis Sentinel has the command too, so sending it does not take a client out of Sentinel mode.
    /// </summary>
    Sentinel = 1 << 14,

    /// <summary>The arguments may contain a password, so <c>MONITOR</c> and the slow log omit the command.</summary>
    SkipMonitor = 1 << 15,

    /// <summary>The command prepares the next one, for which a <c>CLIENT CACHING</c> stays in effect.</summary>
    PrecedesCommand = 1 << 16,

    /// <summary>
    /// <c>MULTI</c> does not accept the command, because it changes how the commands after it are authorized, tracked
    /// or answered.
    /// </summary>
    NoMulti = 1 << 17,

    /// <summary>The command can change the connection's database, also from inside <c>MULTI</c>.</summary>
    SelectsDatabase = 1 << 18,
}
