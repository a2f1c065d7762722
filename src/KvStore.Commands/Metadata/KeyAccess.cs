namespace KvStore.Commands;

/// <summary>The permissions that a command needs on a key, or that an ACL key pattern grants.</summary>
[Flags]
public enum KeyAccess
{
    /// <summary>The command reveals only metadata, such as existence or length. Either permission suffices.</summary>
    None = 0,

    /// <summary>The command returns or copies the value.</summary>
    Read = 1,

    /// <summary>The command modifies the value. That needs no read permission unless the value is revealed.</summary>
    Write = 2,

    /// <summary>The command modifies the value, and also returns or copies it.</summary>
    ReadWrite = Read | Write,
}
