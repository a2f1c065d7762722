namespace KvStore.Commands;

/// <summary>The arguments of a command that ACL checks as pub/sub channels.</summary>
public enum ChannelArguments
{
    /// <summary>No argument is a channel.</summary>
    None,

    /// <summary>The first argument is a channel.</summary>
    First,

    /// <summary>Every argument is a channel.</summary>
    All,

    /// <summary>Every argument is a channel pattern.</summary>
    Patterns,
}
