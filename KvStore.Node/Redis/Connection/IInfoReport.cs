using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>Builds the reply to <c>INFO</c>, which describes the connections that ask for it.</summary>
internal interface IInfoReport
{
    /// <summary>Returns the text of the requested sections.</summary>
    /// <param name="requested">The section names in lower case; empty for the default sections.</param>
    string Format(Transaction txn, IReadOnlySet<string> requested, RedisConnection connection);
}
