using KvStore.Resp;

namespace KvStore.Proxy;

/// <summary>All that a proxy knows of Redis commands. It asks only after a failure.</summary>
/// <param name="IsRepeatable">
/// Returns whether a request affects nothing beyond its own connection, so that it can be sent again even if it has
/// been executed. It must return false for an unknown command.
/// </param>
/// <param name="IsBlocking">Returns whether a request can block its client, like <c>BRPOP</c>.</param>
public sealed record CommandClassifier(Func<Arguments, bool> IsRepeatable, Func<Arguments, bool> IsBlocking);
