/* The kernel maps 64 kB or more around each function that runs. So an idle node is smaller if the
   code that it runs is not mixed with code that it does not run. Only the order changes. */
SECTIONS {
  /* RocksDB's static constructors, which run also in a node without a disk. */
  .text.startup : {
    *(.text.startup .text.startup.*)
    *(.text._ZN*rocksdb*OptionTypeInfo*)
    *(.text._ZNSt3__1* .text._ZNKSt3__1*)
  }
  /* Not needed before the first call of its kind. The names are in Rust's mangling v0. */
  .text.later : {
    *(.text._R*tonic* .text._R*_2h2*)
    *(.text._R*rustls*)
    *(.text._R*keystead_admin* .text._R*keystead_server*explain*)
    *(.text._R*keystead_iam* .text._R*keystead_api*iam*)
    *(.text._R*keystead_raft*peer* .text._R*openraft*replication*)
    *(.text._R*aws_smithy* .text._R*aws_sdk* .text._R*opentelemetry*)
    *(.text._R*5Debug3fmt*)
  }
} INSERT AFTER .text;
