using KvStore.Resp;

namespace KvStore.Node.Redis;

/// <summary>A command that can have the subcommand <c>KILL</c>, which ends running scripts.</summary>
internal interface IKillsScripts
{
    /// <summary>Returns whether a request is for that subcommand.</summary>
    bool IsKill(Arguments request);

    /// <summary>Executes a request for which <see cref="IsKill"/> holds, on this node only.</summary>
    Reply Kill(RedisConnection connection, Arguments request);
}
