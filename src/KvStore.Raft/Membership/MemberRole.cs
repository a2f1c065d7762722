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

    /// <summary>The member is in neither half until it has caught up.</summary>
    Learner = 1,

    /// <summary>The member is being promoted, and is only in the new half.</summary>
    Incoming = 2,

    /// <summary>The member is being removed, and is only in the old half.</summary>
    Outgoing = 3,

    /// <summary>The member serves reads, and stays in neither half. Format 10 has introduced it.</summary>
    ReadReplica = 4,

    /// <summary>The member is becoming a read replica, and is only in the old half.</summary>
    Demoting = 5,
}

/// <summary>The halves that a <see cref="MemberRole"/> stands for.</summary>
public static class MemberRoleExtensions
{
    extension(MemberRole role)
    {
        /// <summary>Whether the member is a voter before the current change, if any.</summary>
        public bool IsInOldConfig => role is MemberRole.Voter or MemberRole.Outgoing or MemberRole.Demoting;

        /// <summary>Whether the member is a voter after the current change, if any.</summary>
        public bool IsInNewConfig => role is MemberRole.Voter or MemberRole.Incoming;

        /// <summary>Whether the member is in at least one half, and so counts towards quorums.</summary>
        public bool IsVoting => role is not (MemberRole.Learner or MemberRole.ReadReplica);

        /// <summary>Whether the member is in just one half, which makes the configuration a joint one.</summary>
        public bool IsChanging => role.IsInOldConfig != role.IsInNewConfig;

        /// <summary>Whether the member is only in the old half, and so must not go on leading.</summary>
        public bool IsLosingVote => role is MemberRole.Outgoing or MemberRole.Demoting;

        /// <summary>Whether the member may be offered to clients: it is neither new nor about to be removed.</summary>
        public bool IsServing => role is not (MemberRole.Learner or MemberRole.Outgoing);
    }
}
