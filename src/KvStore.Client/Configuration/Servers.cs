namespace KvStore.Client;

/// <summary>The programs that read a <see cref="Setting"/>.</summary>
[Flags]
public enum Servers
{
    /// <summary>A node.</summary>
    Node = 1,

    /// <summary>The proxy.</summary>
    Proxy = 2,

    /// <summary>The cluster page.</summary>
    Page = 4,

    /// <summary>All three.</summary>
    All = Node | Proxy | Page,
}
