namespace KvStore.Raft;

/// <summary>
/// A member's place in the two halves of a configuration, the old and the new one (Rule 22). The halves differ only in
/// a joint configuration.
/// </summary>
/// <remarks>The values are part of the disk and wire formats.</remarks>
public enum MemberRole
{
    /// <summary>The member is in both halves.</summary>
    Voter = 0,

    /// <summary>The member receives the log, but is in neither half.</summary>
    Learner = 1,

    /// <summary>The member is being promoted, and is only in the new half.</summary>
    Incoming = 2,

    /// <summary>The member is being removed, and is only in the old half.</summary>
    Outgoing = 3,
}

/// <summary>The halves that a <see cref="MemberRole"/> stands for.</summary>
public static class MemberRoleExtensions
{
    extension(MemberRole role)
    {
        /// <summary>Whether the member is a voter before the current change, if any.</summary>
        public bool IsInOldConfig => role is MemberRole.Voter or MemberRole.Outgoing;

        /// <summary>Whether the member is a voter after the current change, if any.</summary>
        public bool IsInNewConfig => role is MemberRole.Voter or MemberRole.Incoming;
    }
}
