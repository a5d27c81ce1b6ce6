/* The kernel maps 64 kB or more around each function that runs. So an idle node is smaller if the
   code that it runs is not mixed with code that it does not run. Only the order changes. */
SECTIONS {
  /* RocksDB's static constructors, which run also in a node without a disk. */
  .text.startup : {
    *(.text.startup .text.startup.*)
    *(.text._ZN*rocksdb*OptionTypeInfo*)
    *(.text._ZNSt3__1* .text._ZNKSt3__1*)
  }
  /* Not needed before the first call of its kind. */
  .text.later : {
    *(.text._ZN*tonic* .text._ZN2h2* .text._ZN*h2..*)
    *(.text._ZN*rustls*)
    *(.text._ZN*keystead_server*admin* .text._ZN*keystead_server*explain* .text._ZN*keystead_admin_api*)
    *(.text._ZN*keystead_iam* .text._ZN*keystead_api*iam*)
    *(.text._ZN*keystead_raft*peer* .text._ZN*openraft*replication*)
    *(.text._ZN*aws_smithy* .text._ZN*aws_sdk* .text._ZN*opentelemetry*)
    *(.text._ZN*core..fmt..Debug*)
  }
} INSERT AFTER .text;
