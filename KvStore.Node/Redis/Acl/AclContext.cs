namespace KvStore.Node.Redis;

/// <summary>The contexts in which a command can be denied, as <c>ACL LOG</c> names them.</summary>
internal static class AclContext
{
    public const string TopLevel = "toplevel";
    public const string Multi = "multi";
    public const string Lua = "lua";
}
