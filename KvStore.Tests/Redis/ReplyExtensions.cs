using KvStore.Resp;

namespace KvStore.Tests.Redis;

/// <summary>Converts replies to strings for assertions.</summary>
internal static class ReplyExtensions
{
    /// <summary>Decodes the items of an array of bulk strings as UTF-8.</summary>
    public static IEnumerable<string> AsStrings(this Reply reply) => reply.Items!.Select(item => item.ToText());
}
